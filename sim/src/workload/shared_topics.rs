//! A workload of concurrent admin clients that create the same topics, add partitions to them and
//! probe their size with `validate_only` requests.
//!
//! Each request is sent once, but a broker may forward it twice, as in Kafka, and the first copy
//! may arrive last. The workload therefore uses only requests whose late duplicates change nothing.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result};
use client::{Admin, NewTopic};
use jepsen::linearizability::Call;
use madsim::rand::{Rng, thread_rng};
use protocol::{ErrorCode, TopicName};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::Curtain;
use crate::{trace::now, world::World};

const ADMINISTRATORS: usize = 3;

/// How long the clients work on one topic. Requests without a response make a long history
/// expensive to check.
const TIME_FOR_ONE: Duration = Duration::from_secs(8);

/// The maximum number of partitions of a topic.
const PARTITIONS_MAX: usize = 4;

/// The time limit for the last response once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

/// A request about a topic, and its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Question {
    /// CreateTopics if true, otherwise CreatePartitions.
    pub creates: bool,
    /// The requested number of partitions.
    pub partitions: usize,
    /// The request's `validate_only`.
    pub is_hypothetical: bool,
    /// The outcome. A request without a response has `Done`, because it may still take effect.
    pub answer: Answer,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The change was made, or passed validation.
    Done,
    /// The topic already exists, or already has that many partitions.
    Needless,
    /// The topic does not exist.
    Missing,
}

/// The operations on each topic.
pub type Questions = BTreeMap<TopicName, Vec<Call<Question>>>;

/// The running admin clients.
#[derive(Debug)]
pub struct Committee {
    questions: Arc<Mutex<Questions>>,
    members: Vec<JoinHandle<()>>,
}

impl Committee {
    /// Starts the clients, which run until `stop` is signalled.
    ///
    /// # Errors
    /// A client cannot connect to the cluster.
    pub async fn start(world: &World, curtain: &Curtain) -> Result<Self> {
        let (questions, mut members) = (Arc::default(), Vec::new());
        for _ in 0..ADMINISTRATORS {
            let admin = Admin::new(world.hasty_client().await?);
            let questions = Arc::clone(&questions);
            let administering = administrate(admin, world.clone(), questions, curtain.clone());
            members.push(tokio::spawn(administering));
        }
        Ok(Self { questions, members })
    }

    /// Waits for the last responses after the stop signal.
    ///
    /// # Errors
    /// A client does not end in time.
    pub async fn finish(self) -> Result<Questions> {
        for member in self.members {
            let ended = timeout(SETTLE_TIME_MAX, member).await;
            ended.context("timed out waiting for an admin request")?.context("cancelled")?;
        }
        Ok(std::mem::take(&mut *self.questions.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

async fn administrate(
    admin: Admin,
    world: World,
    questions: Arc<Mutex<Questions>>,
    curtain: Curtain,
) {
    while !curtain.has_fallen() {
        let began = now();
        let turn = began.as_millis() / TIME_FOR_ONE.as_millis();
        let topic = TopicName::from(format!("shared-{turn}").as_str());
        let question = Question {
            creates: thread_rng().gen_bool(0.4),
            partitions: thread_rng().gen_range(1..=PARTITIONS_MAX),
            is_hypothetical: thread_rng().gen_bool(0.5),
            answer: Answer::Done,
        };
        let answer = ask(&admin, &topic, question).await;
        let question = Question { answer: answer.unwrap_or(question.answer), ..question };
        let call = Call { operation: question, began, ended: answer.map(|_| now()) };
        world.trace.note(format_args!("topic {topic}: {call:?}"));
        questions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(topic)
            .or_default()
            .push(call);
        sleep(Duration::from_millis(thread_rng().gen_range(5..400))).await;
    }
}

/// Sends the request through a broker. Returns `None` if its outcome is indeterminate.
async fn ask(admin: &Admin, topic: &TopicName, question: Question) -> Option<Answer> {
    let count = i32::try_from(question.partitions).ok()?;
    let answered = if question.creates {
        let topic = NewTopic::new(topic.clone()).partitions(count);
        admin.create_topics(&[topic], question.is_hypothetical).await
    } else {
        let counts = BTreeMap::from([(topic.clone(), count)]);
        admin.create_partitions(&counts, question.is_hypothetical).await
    };
    match answered.ok()?.remove(topic)? {
        Ok(()) => Some(Answer::Done),
        Err(error) => match error.code()? {
            ErrorCode::TopicAlreadyExists | ErrorCode::InvalidPartitions => Some(Answer::Needless),
            // A duplicate of a real request may still arrive after the topic is created.
            ErrorCode::UnknownTopicOrPartition if question.is_hypothetical => Some(Answer::Missing),
            _ => None,
        },
    }
}
