//! Asynchronous ListOffsets and DescribeTopics requests.

use std::cell::Cell;
use std::ffi::{c_char, c_int};
use std::marker::PhantomData;
use std::time::{Duration, Instant};

use rdkafka::bindings::rd_kafka_IsolationLevel_t::RD_KAFKA_ISOLATION_LEVEL_READ_COMMITTED;
use rdkafka::bindings::rd_kafka_admin_op_t::{RD_KAFKA_ADMIN_OP_DESCRIBETOPICS, RD_KAFKA_ADMIN_OP_LISTOFFSETS};
use rdkafka::{Offset, TopicPartitionList, bindings as sys};
use stoa_ingest::Result;

use super::{Code, Consumer, Failure, Owned, SUCCESS, created, known, known_epoch, millis, slice, string};

// The bindings declare these with an enum as their result.
unsafe extern "C" {
    fn rd_kafka_event_error(event: *mut sys::rd_kafka_event_t) -> c_int;
    fn rd_kafka_error_code(error: *const sys::rd_kafka_error_t) -> c_int;
}

/// Requests whose replies arrive on one queue, in any order.
pub(crate) struct Requests<'a> {
    consumer: &'a Consumer,
    queue: Owned<sys::rd_kafka_queue_t>,
    pending: Cell<usize>,
}

impl Drop for Requests<'_> {
    fn drop(&mut self) {
        if self.pending() > 0 {
            *self.consumer.abandoned.lock() = Some(Instant::now());
        }
    }
}

impl<'a> Requests<'a> {
    pub fn new(consumer: &'a Consumer) -> Result<Requests<'a>> {
        Ok(Requests { consumer, queue: consumer.queue()?, pending: Cell::new(0) })
    }

    /// The number of requests without a reply.
    pub fn pending(&self) -> usize {
        self.pending.get()
    }

    /// Asks for the first offsets or the last stable offsets of partitions.
    pub fn list_offsets(&self, partitions: &[i32], which: Offset) -> Result<()> {
        let mut list = TopicPartitionList::new();
        for &partition in partitions {
            list.add_partition(&self.consumer.settings().topic, partition);
        }
        created(list.set_all_offsets(which).ok())?;
        let options = self.options(RD_KAFKA_ADMIN_OP_LISTOFFSETS)?;
        // SAFETY: all objects are live, the caller owns the returned error, and the request copies its arguments.
        unsafe {
            let error = sys::rd_kafka_AdminOptions_set_isolation_level(options.pointer, RD_KAFKA_ISOLATION_LEVEL_READ_COMMITTED);
            created(Owned::new(error, sys::rd_kafka_error_destroy).is_none().then_some(()))?;
            sys::rd_kafka_ListOffsets(self.consumer.handle(), list.ptr(), options.pointer, self.queue.pointer);
        }
        self.pending.set(self.pending() + 1);
        Ok(())
    }

    /// Asks a broker for the topic's id.
    pub fn describe_topic(&self, broker: i32) -> Result<()> {
        let options = self.options(RD_KAFKA_ADMIN_OP_DESCRIBETOPICS)?;
        let mut names = [self.consumer.topic_name.as_ptr()];
        let mut text: [c_char; 128] = [0; 128];
        // SAFETY: all objects are live, the arrays have the given lengths, and the request copies its arguments.
        unsafe {
            self.check(sys::rd_kafka_AdminOptions_set_broker(options.pointer, broker, text.as_mut_ptr(), text.len()))?;
            let topics = sys::rd_kafka_TopicCollection_of_topic_names(names.as_mut_ptr(), names.len());
            let topics = created(Owned::new(topics, sys::rd_kafka_TopicCollection_destroy))?;
            sys::rd_kafka_DescribeTopics(self.consumer.handle(), topics.pointer, options.pointer, self.queue.pointer);
        }
        self.pending.set(self.pending() + 1);
        Ok(())
    }

    pub fn poll(&self, timeout: Duration) -> Option<Reply<'a>> {
        // SAFETY: the queue is live, and the caller owns the returned event.
        let event =
            unsafe { Owned::new(sys::rd_kafka_queue_poll(self.queue.pointer, millis(timeout)), sys::rd_kafka_event_destroy) }?;
        self.pending.set(self.pending().saturating_sub(1));
        Some(Reply { event, consumer: PhantomData })
    }

    fn options(&self, operation: sys::rd_kafka_admin_op_t) -> Result<Owned<sys::rd_kafka_AdminOptions_t>> {
        let timeout = millis(self.consumer.settings().timeout);
        let mut text: [c_char; 128] = [0; 128];
        // SAFETY: the handle is live, the caller owns the options, and `text` has the given length.
        unsafe {
            let options = sys::rd_kafka_AdminOptions_new(self.consumer.handle(), operation);
            let options = created(Owned::new(options, sys::rd_kafka_AdminOptions_destroy))?;
            self.check(sys::rd_kafka_AdminOptions_set_request_timeout(options.pointer, timeout, text.as_mut_ptr(), text.len()))?;
            Ok(options)
        }
    }

    fn check(&self, code: Code) -> Result<()> {
        if code == SUCCESS { Ok(()) } else { Err(Failure::from(code).into_error(self.consumer.settings())) }
    }
}

pub(crate) struct Listed {
    pub offset: i64,
    /// With the last stable offset, the epoch of the current leader.
    pub epoch: Option<i32>,
}

pub(crate) struct Reply<'a> {
    event: Owned<sys::rd_kafka_event_t>,
    consumer: PhantomData<&'a Consumer>,
}

impl Reply<'_> {
    /// The result of `list_offsets` by partition, without those whose leader did not answer.
    pub fn offsets(&self) -> Vec<(i32, std::result::Result<Listed, Failure>)> {
        let (mut offsets, mut count) = (Vec::new(), 0);
        // SAFETY: the event is live and owns everything that the accessors return. The result is null for other events.
        unsafe {
            let result = sys::rd_kafka_event_ListOffsets_result(self.event.pointer);
            if result.is_null() || known(rd_kafka_event_error(self.event.pointer)) != SUCCESS {
                return offsets;
            }
            let infos = sys::rd_kafka_ListOffsets_result_infos(result, &raw mut count);
            for &info in slice(infos.cast_const(), count) {
                let listed = sys::rd_kafka_ListOffsetsResultInfo_topic_partition(info);
                let code = known((&raw const (*listed).err).cast::<c_int>().read());
                if code != SUCCESS {
                    offsets.push(((*listed).partition, Err(Failure::from(code))));
                } else if (*listed).offset >= 0 {
                    let epoch = known_epoch(sys::rd_kafka_topic_partition_get_leader_epoch(listed));
                    offsets.push(((*listed).partition, Ok(Listed { offset: (*listed).offset, epoch })));
                }
            }
        }
        offsets
    }

    /// The result of `describe_topic`, spelled as Kafka's tools do.
    pub fn topic_id(&self) -> std::result::Result<Option<String>, Failure> {
        let mut count = 0;
        // SAFETY: the event is live and owns everything that the accessors return. The result is null for other events.
        unsafe {
            let result = sys::rd_kafka_event_DescribeTopics_result(self.event.pointer);
            let code = known(rd_kafka_event_error(self.event.pointer));
            if result.is_null() || code != SUCCESS {
                return Err(code.into());
            }
            let topics = sys::rd_kafka_DescribeTopics_result_topics(result, &raw mut count);
            let topic = slice(topics.cast_const(), count).first().copied().filter(|topic| !topic.is_null());
            let topic = topic.ok_or(Code::RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC)?;
            let error = sys::rd_kafka_TopicDescription_error(topic);
            if !error.is_null() {
                return Err(known(rd_kafka_error_code(error)).into());
            }
            let id = sys::rd_kafka_TopicDescription_topic_id(topic);
            if sys::rd_kafka_Uuid_most_significant_bits(id) == 0 && sys::rd_kafka_Uuid_least_significant_bits(id) == 0 {
                return Ok(None);
            }
            Ok(Some(string(sys::rd_kafka_Uuid_base64str(id)).replace('+', "-").replace('/', "_")))
        }
    }
}
