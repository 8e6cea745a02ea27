//! Starts and stops a whole group like a deployment, with a thread and a connection for each member.

mod classic;
pub(crate) mod member;

use crate::connection::Connection;
use crate::load::join;
use crate::topics;
use anyhow::{Context, Result};
use member::{Member, Progress};
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The time between two members' starts, and between their stops. If all threads woke at once, the
/// load generator itself would delay the bystander.
const MEMBER_SPACING: Duration = Duration::from_millis(1);

const SETTLE_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct Deployment {
    members: Vec<(Member, Connection)>,
    /// The number of partitions that the coordinator must assign. A classic group has none.
    partitions: usize,
}

#[derive(Debug)]
pub(crate) struct Times {
    /// From the first member's start until the group has settled.
    pub(crate) settling: Duration,
    /// From the first member's stop until the last has left.
    pub(crate) leaving: Duration,
}

impl Deployment {
    pub(crate) fn connect(
        coordinator: SocketAddr,
        members: impl Iterator<Item = Member>,
        partitions: usize,
    ) -> Result<Self> {
        let members = members.map(|member| Ok((member, topics::accepted_connection(coordinator)?)));
        Ok(Self { members: members.collect::<Result<_>>()?, partitions })
    }

    /// The members join, and leave as soon as the group has settled.
    pub(crate) fn join_and_leave(self) -> Result<Times> {
        let Self { members, partitions } = self;
        let board = Board(Mutex::new(vec![None; members.len()]));
        let board = &board;

        thread::scope(|scope| {
            let started_at = Instant::now();
            let (mut threads, mut running) = (Vec::new(), Vec::new());
            for (index, (member, connection)) in members.into_iter().enumerate() {
                let (runs, stop) = mpsc::channel::<()>();
                running.push(runs);
                threads.push(scope.spawn(move || {
                    run_member(member, connection, &stop, |now| board.lock()[index] = now)
                }));
                thread::sleep(MEMBER_SPACING);
            }

            let settling = loop {
                if is_settled(&board.lock(), partitions) {
                    break Some(started_at.elapsed());
                }
                let has_failed = threads.iter().any(|thread| thread.is_finished());
                if has_failed || started_at.elapsed() > SETTLE_TIMEOUT {
                    break None;
                }
                thread::sleep(POLL_INTERVAL);
            };

            let stopped_at = Instant::now();
            for runs in running {
                drop(runs);
                thread::sleep(MEMBER_SPACING);
            }
            threads.into_iter().try_for_each(join).context("a group member")?;

            let settling = settling
                .with_context(|| format!("the group did not settle in {SETTLE_TIMEOUT:?}"))?;
            Ok(Times { settling, leaving: stopped_at.elapsed() })
        })
    }
}

/// Each member's progress, or `None` while it joins or has an assignment to acknowledge.
struct Board(Mutex<Vec<Option<Progress>>>);

impl Board {
    fn lock(&self) -> MutexGuard<'_, Vec<Option<Progress>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps a member in its group until `stop` closes.
fn run_member(
    mut member: Member,
    mut connection: Connection,
    stop: &Receiver<()>,
    report: impl Fn(Option<Progress>),
) -> Result<()> {
    loop {
        let pause = member.poll(&mut connection)?;
        report(member.progress());

        if stop.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
            return member.leave(&mut connection);
        }
    }
}

/// Whether all members have one epoch, and share the partitions. A common epoch is not enough: a
/// coordinator that delays an assignment admits members at the old epoch, without partitions.
fn is_settled(members: &[Option<Progress>], partitions: usize) -> bool {
    let Some(Some(first)) = members.first() else { return false };
    let is_ready = |member: &Progress| {
        member.epoch == first.epoch && (member.partitions > 0 || partitions == 0)
    };
    let assigned: usize = members.iter().flatten().map(|member| member.partitions).sum();

    assigned >= partitions && members.iter().all(|member| member.as_ref().is_some_and(is_ready))
}

#[cfg(test)]
mod tests {
    use super::{Progress, is_settled};

    fn at(epoch: i32, partitions: usize) -> Option<Progress> {
        Some(Progress { epoch, partitions })
    }

    #[test]
    fn group_settles_when_all_members_share_the_partitions_at_one_epoch() {
        assert!(is_settled(&[at(3, 2), at(3, 2)], 4));
        assert!(!is_settled(&[at(3, 2), None], 2), "a member is still joining");
        assert!(!is_settled(&[at(2, 2), at(3, 2)], 4), "a member has an old epoch");
        assert!(!is_settled(&[at(3, 4), at(3, 0)], 4), "the next assignment is delayed");
        assert!(!is_settled(&[at(3, 2), at(3, 1)], 4), "a partition has no owner");
    }

    #[test]
    fn classic_group_needs_only_one_generation() {
        assert!(is_settled(&[at(1, 0), at(1, 0)], 0));
        assert!(!is_settled(&[at(1, 0), at(2, 0)], 0));
    }
}
