//! A property test. Threads join, leave and restart, while responses are lost, topics change, the log
//! lags or rejects appends, and the coordinator fails over. No task may have two owners, and the
//! group must converge once the faults stop.

use proptest::prelude::*;

use super::*;

/// Three processes. The threads of `c` are static members.
const THREADS: [&str; 5] = ["a1", "a2", "b1", "c1", "c2"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A thread handles the response to its last heartbeat, or sends the next one.
    Poll(usize),
    LoseResponse(usize),
    /// A thread leaves, and returns with another member id.
    Restart(usize),
    /// Sets the partition counts of the source and the changelog topic.
    SetTopics(i32, i32),
    Lag(bool),
    FailAppends(bool),
    FailOver {
        with_loss: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let thread = 0..THREADS.len();
    prop_oneof![
        100 => thread.clone().prop_map(Step::Poll),
        20 => thread.clone().prop_map(Step::LoseResponse),
        3 => thread.prop_map(Step::Restart),
        2 => (1..8_i32).prop_map(|count| Step::SetTopics(count, count)),
        1 => (0..3_i32, 0..3_i32).prop_map(|(words, counts)| Step::SetTopics(words, counts)),
        4 => prop::bool::weighted(0.2).prop_map(Step::Lag),
        3 => prop::bool::weighted(0.2).prop_map(Step::FailAppends),
        2 => any::<bool>().prop_map(|with_loss| Step::FailOver { with_loss }),
    ]
}

struct Run {
    group: Scenario,
    threads: Vec<(Thread, Option<RequestId>)>,
}

impl Run {
    fn take(&mut self, step: Step) {
        let group = &mut self.group;
        match step {
            Step::Poll(index) => match &mut self.threads[index] {
                (thread, pending @ None) => {
                    *pending = Some(group.send_streams(1, &thread.request()))
                }
                (thread, pending) => {
                    let Some(result) = group.take_streams(pending.unwrap()) else { return };
                    // No session expires, so lost responses are the only possible cause of these.
                    let fenced = [ErrorCode::FencedMemberEpoch, ErrorCode::InvalidRequest];
                    assert!(!fenced.contains(&result.response.error_code), "{result:?}");
                    let before = thread.epoch;
                    thread.apply(&result.response);
                    assert!(thread.epoch >= before);
                    *pending = None;
                }
            },
            Step::LoseResponse(index) => {
                let (thread, pending) = &mut self.threads[index];
                (thread.reported, *pending) = (None, None);
            }
            Step::Restart(index) => {
                let (thread, pending) = &mut self.threads[index];
                thread.epoch = MemberEpoch(if thread.join.instance_id.is_some() { -2 } else { -1 });
                group.send_streams(1, &thread.request());
                thread.join.member_id = format!("{}+", thread.join.member_id).as_str().into();
                thread.reset();
                *pending = None;
            }
            Step::SetTopics(words, counts) => {
                group.set_topic("words", words);
                group.set_topic("counts", counts);
            }
            Step::Lag(is_lagging) => {
                group.is_lagging = is_lagging;
                if !is_lagging {
                    group.catch_up();
                }
            }
            Step::FailAppends(fails) => {
                group.append_error = fails.then_some(ErrorCode::NotEnoughReplicas);
            }
            Step::FailOver { with_loss: true } => group.fail_over_with_loss(),
            Step::FailOver { with_loss: false } => {
                let before = group.groups.describe_streams_group(&GROUP.into(), true);
                group.fail_over();
                assert_eq!(group.groups.describe_streams_group(&GROUP.into(), true), before);
            }
        }
        let threads = self.threads.iter().map(|(thread, _)| thread);
        assert_exclusive(threads.map(|it| (it.join.process_id.as_deref().unwrap(), &it.owned)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn tasks_have_one_owner_under_faults_and_all_get_one_after(
        standbys in 0..3_usize,
        steps in prop::collection::vec(step(), 0..400),
    ) {
        let thread = |id: &str| match Thread::new(id).with_endpoint() {
            thread if id.starts_with('c') => (thread.with_instance(id), None),
            thread => (thread, None),
        };
        let group = coordinator(6, |config| config.standby_replicas = standbys);
        let mut run = Run { group, threads: THREADS.map(thread).into() };
        let healing = [Step::FailAppends(false), Step::Lag(false), Step::SetTopics(7, 7)];
        steps.into_iter().chain(healing).for_each(|step| run.take(step));
        // The members whose leave was lost expire.
        for _ in 0..20 {
            (0..THREADS.len() * 2).for_each(|poll| run.take(Step::Poll(poll / 2)));
            run.group.advance_time(5 * SECOND);
        }

        let described = run.group.streams_group();
        assert_eq!((&*described.group_state, described.members.len()), ("Stable", THREADS.len()));
        let threads = || run.threads.iter().map(|(thread, _)| thread);
        let total = |role| threads().map(|it| it.partitions(role).len()).sum::<usize>();
        assert_eq!((total(Role::Active), total(Role::Standby)), (7, 7 * standbys));
        for thread in threads() {
            assert!((1..=2).contains(&thread.partitions(Role::Active).len()));
            assert!(thread.statuses.is_empty());
            for owner in threads() {
                let mut entries = thread.endpoints.1.iter();
                let entry = entries.find(|it| Some(&it.user_endpoint) == owner.join.user_endpoint.as_ref());
                let known = entry.unwrap().active_partitions[0].partitions.iter().map(|it| it.0);
                assert_eq!(known.collect::<Vec<_>>(), owner.partitions(Role::Active));
            }
        }
    }
}
