//! Evens out bytes by exchanging a large replica for a small one, which keeps the counts even.
//!
//! Sizes change all the time, so three rules keep replicas from moving back and forth. Exchanges
//! start at a gap of a fifth between two brokers, and continue down to a tenth. A small absolute gap
//! is ignored. An exchange must narrow the gap by a good part of the bytes that it copies.

use std::cmp::Reverse;

use super::{
    counts::Item,
    model::{Model, Shift},
};

const START_GAP_DIVISOR: u64 = 5;
const STOP_GAP_DIVISOR: u64 = 10;

/// An exchange may copy at most this many bytes for each byte by which it narrows the gap.
const COPIED_PER_GAIN_MAX: u64 = 4;

/// The number of lighter brokers that are tried for each broker, in its rack and again outside it.
const PARTNERS_MAX: usize = 3;

/// The number of a broker's largest replicas that are tried.
const CANDIDATES_MAX: usize = 64;

impl Model<'_> {
    /// Returns whether anything changed.
    pub(super) fn even_out_bytes(&mut self, gap_min: u64) -> bool {
        let mut has_changed = false;
        loop {
            let divisor = if has_changed { STOP_GAP_DIVISOR } else { START_GAP_DIVISOR };
            let exchange = self.find_exchange(divisor, gap_min);
            if !exchange.is_some_and(|shifts| self.apply(Item::Replica, &shifts)) {
                return has_changed;
            }
            has_changed = true;
        }
    }

    fn find_exchange(&self, divisor: u64, gap_min: u64) -> Option<Vec<Shift>> {
        let mut order: Vec<usize> = (0..self.brokers.len()).collect();
        order.sort_by_key(|broker| self.brokers[*broker].bytes);
        order.iter().rev().take_while(|_| self.may_work()).find_map(|&heavy| {
            self.spend(order.len());
            let source = &self.brokers[heavy];
            let gap_min = gap_min.max(source.bytes / divisor);
            let lighter = |is_same_rack: bool| {
                let lighter = order.iter().copied().filter(move |light| {
                    let target = &self.brokers[*light];
                    target.is_open()
                        && (target.rack == source.rack) == is_same_rack
                        && source.bytes.saturating_sub(target.bytes) > gap_min
                });
                lighter.take(PARTNERS_MAX)
            };
            lighter(true).chain(lighter(false)).find_map(|light| self.best_exchange(heavy, light))
        })
    }

    /// The move or exchange that narrows the gap between two brokers most.
    fn best_exchange(&self, heavy: usize, light: usize) -> Option<Vec<Shift>> {
        let size = |shift: &Shift| self.partitions[shift.partition].layout.bytes;
        let topic = |shift: &Shift| self.partitions[shift.partition].topic;
        let has_surplus = |it: &Shift| self.replicas.has_surplus(topic(it), it.from, it.to);
        let movable = |from: usize, to: usize| -> Vec<Shift> {
            let held = self.replicas.by_broker[from].iter();
            let shifts = held.map(|&partition| Shift { partition, from, to });
            shifts.filter(|shift| self.may_move(*shift)).collect()
        };
        let mut large = movable(heavy, light);
        large.sort_by_key(|shift| Reverse(size(shift)));
        large.truncate(CANDIDATES_MAX);
        let mut small = movable(light, heavy);
        small.sort_by_key(|back| (topic(back), size(back)));
        let mut surplus: Vec<Shift> = small.iter().copied().filter(has_surplus).collect();
        surplus.sort_by_key(size);
        let gap = self.brokers[heavy].bytes - self.brokers[light].bytes;
        // The best return is one of the two whose sizes are nearest to closing the gap.
        let nearest = |out: Shift, by_size: &[Shift]| {
            let ideal = size(&out).saturating_sub(gap / 2);
            let above = by_size.partition_point(|back| size(back) < ideal);
            let nearest = &by_size[above.saturating_sub(1)..by_size.len().min(above + 1)];
            nearest.iter().map(|back| (out, Some(*back))).collect::<Vec<_>>()
        };
        let has_more = self.replicas.total(heavy) > self.replicas.total(light);

        let mut exchanges: Vec<(Shift, Option<Shift>)> = Vec::new();
        for out in large {
            let start = small.partition_point(|back| topic(back) < topic(&out));
            let end = small.partition_point(|back| topic(back) <= topic(&out));
            self.spend(1);
            exchanges.extend(nearest(out, &small[start..end]));
            if has_surplus(&out) {
                exchanges.extend(nearest(out, &surplus));
                exchanges.extend(has_more.then_some((out, None)));
            }
        }
        let gains = exchanges.into_iter().filter_map(|(out, back)| {
            let returned = back.as_ref().map_or(0, size);
            let net = size(&out).checked_sub(returned)?;
            let gain = gap.checked_sub(gap.abs_diff(net.saturating_mul(2)))?;
            let copied = size(&out).saturating_add(returned);
            (gain > 0 && copied / COPIED_PER_GAIN_MAX <= gain).then_some((gain, copied, out, back))
        });
        let (.., out, back) = gains.min_by_key(|(gain, copied, ..)| (Reverse(*gain), *copied))?;
        Some([out].into_iter().chain(back).collect())
    }
}
