//! Fetches one partition from an explicit offset, without a consumer group.

use std::ffi::c_int;
use std::marker::PhantomData;
use std::time::Duration;

use rdkafka::{Offset, TopicPartitionList, bindings as sys};
use stoa_ingest::Result;

use super::{Consumer, Failure, Owned, SUCCESS, created, known, millis, slice, string};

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

    pub fn poll(&self, timeout: Duration) -> Option<Message<'_>> {
        // SAFETY: the queue is live, and the caller owns the returned message.
        let raw = unsafe {
            Owned::new(sys::rd_kafka_consume_queue(self.queue.pointer, millis(timeout)), sys::rd_kafka_message_destroy)
        }?;
        Some(Message { raw, consumer: PhantomData })
    }

    /// The offset after the last message or transaction marker that `poll` has passed.
    pub fn position(&self) -> Option<i64> {
        let topic = &self.consumer.settings().topic;
        let mut list = TopicPartitionList::new();
        list.add_partition(topic, self.partition);
        // SAFETY: the handle and the list are live.
        unsafe { sys::rd_kafka_position(self.consumer.handle(), list.ptr()) };
        let position = list.find_partition(topic, self.partition)?.offset();
        if let Offset::Offset(offset) = position { Some(offset) } else { None }
    }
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
