//! Addresses that lead to the wrong machine for a while: stale DNS records, and addresses that
//! another node has taken.

use std::{net::IpAddr, time::Duration};

use tokio::time::sleep;

use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::log_uniform,
    stranger::Stranger,
    world::World,
};

/// Leads the addresses of some nodes to other nodes or to strangers, for some or all nodes that connect
/// to them. The connections that are opened meanwhile outlive the fault.
pub(super) async fn misdirect(world: &World) {
    let nodes: Vec<IpAddr> = world.machines().iter().map(Machine::address).collect();
    let strangers = Stranger::ALL.map(Stranger::address);
    let mut rng = task_rng();
    let (count, sources_share) = (rng.gen_range(1..=3), if rng.gen_bool(0.5) { 1.0 } else { 0.5 });
    let mut links = Vec::new();
    for &address in nodes.choose_multiple(&mut rng, count) {
        let others = if rng.gen_bool(0.5) { &nodes[..] } else { &strangers[..] };
        // A name may list the right machine too.
        let own = rng.gen_bool(0.25).then_some(address);
        let to: Vec<_> = others.choose(&mut rng).copied().into_iter().chain(own).collect();
        world.trace.note(format_args!("nemesis: {address} leads to {to:?}"));
        for &from in nodes.iter().filter(|_| rng.gen_bool(sources_share)) {
            world.network.misdirect(from, address, &to);
            world.network.reset(from, address);
            links.push((from, address));
        }
    }
    sleep(log_uniform(Duration::from_millis(200), Duration::from_secs(12))).await;
    for (from, address) in links {
        world.network.misdirect(from, address, &[]);
    }
}
