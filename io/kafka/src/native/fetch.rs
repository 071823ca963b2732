//! Fetches one partition from an explicit offset, without a consumer group.

use std::ffi::{CStr, c_int};
use std::marker::PhantomData;
use std::ptr::{null, null_mut};
use std::time::Duration;

use rdkafka::{TopicPartitionList, bindings as sys};
use stoa_ingest::Result;
use stoa_ingest::internal::LogPosition;

use super::{Code, Consumer, Failure, Owned, SUCCESS, created, known, known_epoch, millis, slice, string};

/// A running fetch. Dropping it stops the fetch and frees the prefetched messages with the queue.
pub(crate) struct Fetch<'a> {
    consumer: &'a Consumer,
    partition: i32,
    /// The library's queue for the partition, which forwards to `queue`.
    source: Owned<sys::rd_kafka_queue_t>,
    queue: Owned<sys::rd_kafka_queue_t>,
}

impl<'a> Fetch<'a> {
    /// A consumer can have one fetch for each partition at a time, which the pool ensures.
    pub fn start(consumer: &'a Consumer, partition: i32, offset: i64) -> Result<Fetch<'a>> {
        // On a leaf nothing else empties the queue of connection errors.
        consumer.serve_callbacks();
        let queue = consumer.queue()?;
        // SAFETY: the handle and the name are live, and the caller owns the returned reference.
        let source = created(unsafe {
            let source = sys::rd_kafka_queue_get_partition(consumer.handle(), consumer.topic_name.as_ptr(), partition);
            Owned::new(source, sys::rd_kafka_queue_destroy)
        })?;
        // SAFETY: the topic and the queues are live. The last error is thread-local.
        unsafe {
            // This must come first: until then, messages go to the closed queue of the previous fetch.
            sys::rd_kafka_queue_forward(source.pointer, queue.pointer);
            if sys::rd_kafka_consume_start_queue(consumer.topic.pointer, partition, offset, queue.pointer) != 0 {
                return Err(Failure::from(sys::rd_kafka_last_error()).into_error(consumer.settings()));
            }
        }
        Ok(Fetch { consumer, partition, source, queue })
    }

    /// Asks the leader where the epoch ends before fetching. If that is before the position, the first event is a truncation.
    pub fn start_validated(consumer: &'a Consumer, position: LogPosition) -> Result<Fetch<'a>> {
        let (handle, list) = (consumer.handle(), partition_list(consumer, position.partition));
        // SAFETY: the handle and the list are live, the list has one element, and the caller owns the returned error.
        unsafe {
            // Only a started fetch can seek, and it must not fail as out of range before that. Starting at a logical offset would not
            // do: the late answer to its lookup overrides the seek.
            sys::rd_kafka_pause_partitions(handle, list.ptr());
            let fetch = Fetch::start(consumer, position.partition, position.next);
            let element = (*list.ptr()).elems;
            (*element).offset = position.next;
            sys::rd_kafka_topic_partition_set_leader_epoch(element, position.epoch);
            let error = sys::rd_kafka_seek_partitions(handle, list.ptr(), millis(consumer.settings().timeout));
            let has_moved = Owned::new(error, sys::rd_kafka_error_destroy).is_none() && (*element).err == SUCCESS;
            sys::rd_kafka_resume_partitions(handle, list.ptr());
            created(has_moved.then_some(fetch?))
        }
    }

    pub fn poll(&self, timeout: Duration) -> Option<Message<'_>> {
        // SAFETY: the queue is live, and the caller owns the returned message.
        let raw = unsafe {
            Owned::new(sys::rd_kafka_consume_queue(self.queue.pointer, millis(timeout)), sys::rd_kafka_message_destroy)
        }?;
        Some(Message { raw, consumer: PhantomData })
    }

    /// The offset after the last message or transaction marker that `poll` has passed, and its leader epoch.
    pub fn position(&self) -> Option<(i64, Option<i32>)> {
        let list = partition_list(self.consumer, self.partition);
        // SAFETY: the handle and the list are live, and the list has one element.
        unsafe {
            sys::rd_kafka_position(self.consumer.handle(), list.ptr());
            let element = (*list.ptr()).elems;
            ((*element).offset >= 0)
                .then(|| ((*element).offset, known_epoch(sys::rd_kafka_topic_partition_get_leader_epoch(element))))
        }
    }
}

fn partition_list(consumer: &Consumer, partition: i32) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    list.add_partition(&consumer.settings().topic, partition);
    list
}

impl Drop for Fetch<'_> {
    fn drop(&mut self) {
        // SAFETY: the topic and the queues are live, and `start` started this partition. Forwarding keeps a reference to its target.
        unsafe {
            sys::rd_kafka_consume_stop(self.consumer.topic.pointer, self.partition);
            // Stopping ends the forwarding, so the partition would keep a late response until its next read. A closed queue discards it.
            sys::rd_kafka_queue_forward(self.source.pointer, self.queue.pointer);
        }
    }
}

/// A message, or an event of the partition such as its end.
pub(crate) struct Message<'a> {
    raw: Owned<sys::rd_kafka_message_t>,
    consumer: PhantomData<&'a Consumer>,
}

impl Message<'_> {
    pub fn offset(&self) -> i64 {
        // SAFETY: the message is live.
        unsafe { (*self.raw.pointer).offset }
    }

    /// The leader epoch. An event has none.
    pub fn epoch(&self) -> Option<i32> {
        self.value().ok()?;
        // SAFETY: it is a live message, not an event.
        known_epoch(unsafe { sys::rd_kafka_message_leader_epoch(self.raw.pointer) })
    }

    pub fn key(&self) -> Option<&[u8]> {
        // SAFETY: the message is live, and owns its key.
        unsafe {
            let (key, length) = ((*self.raw.pointer).key, (*self.raw.pointer).key_len);
            (!key.is_null()).then(|| slice(key.cast::<u8>().cast_const(), length))
        }
    }

    /// Milliseconds since the Unix epoch.
    pub fn timestamp(&self) -> Option<i64> {
        let mut kind = sys::rd_kafka_timestamp_type_t::RD_KAFKA_TIMESTAMP_NOT_AVAILABLE;
        // SAFETY: the message is live.
        let time = unsafe { sys::rd_kafka_message_timestamp(self.raw.pointer, &raw mut kind) };
        (time != -1 && kind != sys::rd_kafka_timestamp_type_t::RD_KAFKA_TIMESTAMP_NOT_AVAILABLE).then_some(time)
    }

    /// Passes the name and the value of each header to `visit`.
    pub fn for_each_header(&self, mut visit: impl FnMut(&[u8], Option<&[u8]>)) -> std::result::Result<(), Failure> {
        let (mut headers, mut name, mut value, mut length, mut index) = (null_mut(), null(), null(), 0, 0);
        // SAFETY: the message is live and owns its headers. A name is a C string, and a value is null or has the returned length.
        unsafe {
            match sys::rd_kafka_message_headers(self.raw.pointer, &raw mut headers) {
                SUCCESS => {}
                Code::RD_KAFKA_RESP_ERR__NOENT => return Ok(()),
                _ => {
                    return Err(Failure { code: Code::RD_KAFKA_RESP_ERR__BAD_MSG, reason: "invalid message headers".to_owned() });
                }
            }
            while sys::rd_kafka_header_get_all(headers, index, &raw mut name, &raw mut value, &raw mut length) == SUCCESS {
                visit(CStr::from_ptr(name).to_bytes(), (!value.is_null()).then(|| slice(value.cast::<u8>(), length)));
                index += 1;
            }
        }
        Ok(())
    }

    /// The value, or `None` for a tombstone.
    pub fn value(&self) -> std::result::Result<Option<&[u8]>, Failure> {
        // SAFETY: the message is live, and owns its payload and its error string.
        unsafe {
            let message = self.raw.pointer;
            let code = known((&raw const (*message).err).cast::<c_int>().read());
            if code != SUCCESS {
                return Err(Failure { code, reason: string(sys::rd_kafka_message_errstr(message)) });
            }
            let raw = &*message;
            Ok(if raw.payload.is_null() { None } else { Some(slice(raw.payload.cast::<u8>().cast_const(), raw.len)) })
        }
    }
}
