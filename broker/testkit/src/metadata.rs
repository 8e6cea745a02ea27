//! Asks one broker for its view of all partitions, with Metadata v1. `ottla topic describe` would
//! choose the broker itself, and another broker's view may predate a restart.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: u64 = 16 << 20;

/// A request without its last field, the list of topics.
const REQUEST: [u8; 14] = [
    0, 0, 0, 14, // length
    0, 3, 0, 1, // Metadata, version 1
    0, 0, 0, 7, // correlation id
    0xff, 0xff, // no client id
];
const ALL_TOPICS: i32 = -1;
const NO_TOPICS: i32 = 0;

#[derive(Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The number of unfenced brokers.
    pub brokers: usize,
    pub partitions: Vec<Partition>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Partition {
    pub topic: String,
    pub index: i32,
    pub leader: Option<u16>,
    pub replicas: Vec<u16>,
    pub isr: Vec<u16>,
}

impl Metadata {
    /// `None` if the broker does not respond. The listener must be a plaintext one.
    pub fn request(broker: SocketAddr) -> Option<Self> {
        Self::request_topics(broker, ALL_TOPICS)
    }

    /// The number of brokers that a broker lists, which is 0 while it does not serve.
    pub fn listed_brokers(broker: SocketAddr) -> usize {
        Self::request_topics(broker, NO_TOPICS).map_or(0, |metadata| metadata.brokers)
    }

    fn request_topics(broker: SocketAddr, topics: i32) -> Option<Self> {
        let mut stream = TcpStream::connect_timeout(&broker, TIMEOUT).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        stream.write_all(&[&REQUEST[..], &topics.to_be_bytes()].concat()).ok()?;
        let (mut length, mut response) = ([0; 4], Vec::new());
        stream.read_exact(&mut length).ok()?;
        let length = u64::from(u32::from_be_bytes(length)).min(RESPONSE_BYTES_MAX);
        stream.take(length).read_to_end(&mut response).ok()?;
        Self::parse(&response)
    }

    fn parse(response: &[u8]) -> Option<Self> {
        let mut input = Reader(response);
        let _correlation_id = input.int()?;
        // Id, host, port and rack.
        let brokers = input.array(|it| Some((it.int()?, it.string()?, it.int()?, it.string()?)))?;
        let _controller = input.int()?;
        let topics = input.array(|input| {
            let (_error, topic, _internal) =
                (input.bytes::<2>()?, input.string()?, input.bytes::<1>()?);
            input.array(|input| {
                let (_error, index) = (input.bytes::<2>()?, input.int()?);
                let leader = u16::try_from(input.int()?).ok();
                let (replicas, isr) = (input.array(Reader::node)?, input.array(Reader::node)?);
                Some(Partition { topic: topic.clone(), index, leader, replicas, isr })
            })
        })?;
        Some(Self { brokers: brokers.len(), partitions: topics.into_iter().flatten().collect() })
    }

    /// The reason why a cluster of so many brokers has not recovered, if there is one.
    pub fn degradation(&self, brokers: usize) -> Option<String> {
        if self.brokers < brokers {
            return Some(format!("only {} brokers are unfenced", self.brokers));
        }
        let is_degraded = |it: &&Partition| it.leader.is_none() || it.isr.len() < it.replicas.len();
        let Partition { topic, index, leader, isr, .. } =
            self.partitions.iter().find(is_degraded)?;
        let leader = leader.map_or_else(|| "no leader".to_owned(), |node| format!("leader {node}"));
        Some(format!("{topic}-{index} has {leader} and the ISR {isr:?}"))
    }
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn int(&mut self) -> Option<i32> {
        self.bytes().map(i32::from_be_bytes)
    }

    fn node(&mut self) -> Option<u16> {
        self.int()?.try_into().ok()
    }

    /// A null string is returned as an empty one.
    fn string(&mut self) -> Option<String> {
        let length = usize::try_from(i16::from_be_bytes(self.bytes()?)).unwrap_or(0);
        Some(String::from_utf8_lossy(self.0.split_off(..length)?).into_owned())
    }

    fn array<T>(&mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.int()?).map(|_| item(self)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Metadata;

    fn response(leader: i32, isr: &[i32]) -> Vec<u8> {
        let ints =
            |values: &[i32]| values.iter().flat_map(|it| it.to_be_bytes()).collect::<Vec<_>>();
        let broker = [&ints(&[1])[..], b"\0\x01h", &ints(&[9092]), b"\xff\xff"].concat();
        let partition =
            ints(&[&[5, leader, 3, 1, 2, 3, isr.len().try_into().unwrap()], isr].concat());
        let topic = [&b"\0\0\0\x01a\0"[..], &ints(&[1]), b"\0\0", &partition].concat();
        [ints(&[7, 3]), broker.repeat(3), ints(&[1, 1]), topic].concat()
    }

    #[test]
    fn cluster_is_degraded_without_a_leader_or_a_full_isr() {
        let reason = |leader, isr| Metadata::parse(&response(leader, isr)).unwrap().degradation(3);
        assert_eq!(reason(1, &[1, 2, 3]), None);
        assert_eq!(reason(1, &[1, 3]).unwrap(), "a-5 has leader 1 and the ISR [1, 3]");
        assert!(reason(-1, &[1, 2, 3]).unwrap().contains("no leader"));
    }

    #[test]
    fn truncated_response_is_no_response() {
        let response = response(1, &[1, 2, 3]);
        assert!((0..response.len()).all(|end| Metadata::parse(&response[..end]).is_none()));
    }
}
