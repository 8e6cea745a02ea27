//! Kills nodes with SIGKILL. The seed determines which nodes, when and how often.
//!
//! A killed process loses nothing that it has written, so no number of kills may break the
//! `acks=all` guarantee. Acknowledgements only pause while too many nodes are down.

use super::client::Clients;
use crate::cluster::{NODES, Nodes};
use anyhow::Result;
use std::fmt;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The timeout for a killed node to restart and rejoin the ISR.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct Killer {
    rng: SplitMix,
    started_at: Instant,
    deadline: Instant,
    kills: u32,
}

/// One round of kills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// One node is killed.
    Once(u16),
    /// A second node is killed shortly after the first, which may still be restarting.
    Both(u16, u16, Duration),
    /// A node is killed whenever it restarts, so that the cluster detects its absence and not only
    /// its restart.
    Down(u16, Duration),
}

impl Killer {
    pub(super) fn new(seed: u64, deadline: Instant) -> Self {
        Self { rng: SplitMix(seed), started_at: Instant::now(), deadline, kills: 0 }
    }

    pub(super) fn kills(&self) -> u32 {
        self.kills
    }

    /// Injects faults until the deadline, and reports one line per fault. Returns the longest time
    /// without an acknowledgement on a partition.
    pub(super) fn kill_at_random(
        &mut self,
        nodes: &Nodes,
        clients: &mut Clients,
        report: &mut dyn FnMut(&str),
    ) -> Result<Duration> {
        report(&Line::HEADER.to_string());
        let mut longest_gap = clients.longest_gap();
        let mut has_time = self.pause(clients)?;
        while has_time {
            let controller = nodes.active_controller();
            let fault = self.draw(controller);
            let at = Instant::now();
            self.inject(fault, nodes)?;
            // Sometimes skip the wait, so that the next fault hits replicas that are still catching
            // up.
            let waits = !self.rng.one_in(5);
            if waits {
                nodes.wait_until_healthy(RECOVERY_TIMEOUT, || clients.ensure_running())?;
            }
            let recovered = waits.then(|| at.elapsed());
            has_time = self.pause(clients)?;
            let gap = clients.longest_gap();
            longest_gap = longest_gap.max(gap);
            let killed = match controller.filter(|node| fault.hits(*node)) {
                Some(node) => format!("{fault}; {node} was the active controller"),
                None => fault.to_string(),
            };
            let line = Line {
                time: seconds(at - self.started_at),
                killed,
                recovered: recovered.map_or_else(|| "-".to_owned(), seconds),
                gap: seconds(gap),
                acknowledged: clients.acknowledged().to_string(),
                failed: clients.failed().to_string(),
            };
            report(&line.to_string());
        }
        Ok(longest_gap)
    }

    /// Waits for a random time. Returns whether the deadline allows another fault.
    fn pause(&mut self, clients: &mut Clients) -> Result<bool> {
        let until = Instant::now() + self.rng.between_ms(200, 5000);
        while Instant::now() < until.min(self.deadline) {
            clients.ensure_running()?;
            sleep(POLL_INTERVAL);
        }
        Ok(Instant::now() < self.deadline)
    }

    fn draw(&mut self, controller: Option<u16>) -> Fault {
        let mut node = 1 + self.rng.below(NODES);
        if let Some(controller) = controller
            && self.rng.one_in(4)
        {
            node = controller;
        }
        match self.rng.below(10) {
            0..6 => Fault::Once(node),
            6..8 => {
                let other = 1 + (node + self.rng.below(NODES - 1)) % NODES;
                Fault::Both(node, other, self.rng.between_ms(0, 3000))
            }
            _ => Fault::Down(node, self.rng.between_ms(2000, 12_000)),
        }
    }

    fn inject(&mut self, fault: Fault, nodes: &Nodes) -> Result<()> {
        match fault {
            Fault::Once(node) => self.kill(node, nodes),
            Fault::Both(node, other, pause) => {
                self.kill(node, nodes)?;
                sleep(pause);
                self.kill(other, nodes)
            }
            Fault::Down(node, time) => {
                let until = Instant::now() + time;
                while Instant::now() < until {
                    self.kill(node, nodes)?;
                    sleep(POLL_INTERVAL);
                }
                Ok(())
            }
        }
    }

    fn kill(&mut self, node: u16, nodes: &Nodes) -> Result<()> {
        self.kills += u32::from(nodes.kill(node)?);
        Ok(())
    }
}

impl Fault {
    fn hits(self, node: u16) -> bool {
        match self {
            Self::Once(one) | Self::Down(one, _) => node == one,
            Self::Both(one, other, _) => node == one || node == other,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Once(node) => write!(f, "node {node}"),
            Self::Both(node, other, pause) => {
                write!(f, "node {node}, and {other} after {:.1} s", pause.as_secs_f64())
            }
            Self::Down(node, time) => {
                write!(f, "node {node}, repeatedly for {:.0} s", time.as_secs_f64())
            }
        }
    }
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

/// A row of the progress table.
struct Line<T> {
    time: T,
    killed: T,
    recovered: T,
    gap: T,
    acknowledged: T,
    failed: T,
}

impl Line<&str> {
    const HEADER: Self = Self {
        time: "at",
        killed: "killed",
        recovered: "in sync after",
        gap: "longest gap",
        acknowledged: "acknowledged",
        failed: "failed",
    };
}

impl<T: fmt::Display> fmt::Display for Line<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time, killed, recovered, gap, acknowledged, failed } = self;
        write!(f, "{time:>8}  {killed:<50}{recovered:>14}{gap:>13}{acknowledged:>14}{failed:>8}")
    }
}

/// A seeded pseudo-random number generator (splitmix64).
#[derive(Debug)]
struct SplitMix(u64);

impl SplitMix {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, limit: u16) -> u16 {
        u16::try_from(self.next() % u64::from(limit)).expect("the remainder is below a u16 limit")
    }

    fn one_in(&mut self, n: u16) -> bool {
        self.below(n) == 0
    }

    fn between_ms(&mut self, min: u16, max: u16) -> Duration {
        Duration::from_millis(u64::from(min + self.below(max - min)))
    }
}

#[cfg(test)]
mod tests {
    use super::{Fault, Killer};
    use std::time::Instant;

    #[test]
    fn draws_every_fault_kind_and_every_node() {
        let mut killer = Killer::new(1, Instant::now());
        let faults: Vec<Fault> = (0..200).map(|_| killer.draw(Some(2))).collect();
        for node in 1..=3 {
            assert!(faults.contains(&Fault::Once(node)));
            assert!(faults.iter().any(|fault| matches!(fault, Fault::Down(it, _) if *it == node)));
        }
        let pair = |fault: &Fault| match fault {
            Fault::Both(node, other, _) => Some((*node, *other)),
            _ => None,
        };
        assert!(faults.iter().filter_map(pair).count() > 20);
        let valid =
            |(node, other)| node != other && (1..=3).contains(&node) && (1..=3).contains(&other);
        assert!(faults.iter().filter_map(pair).all(valid));
    }
}
