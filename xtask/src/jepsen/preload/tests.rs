//! Runs shell commands under the fault library, and cuts the power of their disk.

use super::{Counter, Preload, Setting, build_library};
use crate::jepsen::power_loss;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use testkit::Random;

struct Machine {
    root: PathBuf,
    disk: PathBuf,
    image: PathBuf,
    preload: Preload,
}

impl Machine {
    fn new(name: &str) -> Self {
        let root = std::env::temp_dir().join(format!("ottla faults-{}-{name}", std::process::id()));
        fs::create_dir_all(root.join("disk")).unwrap();
        let root = root.canonicalize().unwrap();
        let (disk, image) = (root.join("disk"), root.join("image"));
        build_library(&Path::new(env!("CARGO_MANIFEST_DIR")).join("faults"), &root).unwrap();
        let preload = Preload::create(&root, &root.join("control"), &disk, Some(&image)).unwrap();
        Self { root, disk, image, preload }
    }

    fn try_run(&self, script: &str) -> Output {
        let mut command = Command::new("env");
        command.args(&self.preload.environment).args(["LC_ALL=C", "sh", "-ec", script]);
        command.current_dir(&self.disk).output().unwrap()
    }

    fn run(&self, script: &str) -> String {
        let output = self.try_run(script);
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns each remaining file as `path=contents`.
    fn lose_power(&self, tears: Option<&mut Random>) -> String {
        power_loss::restore(&self.disk, &self.image, tears).unwrap();
        self.run(r#"for f in $(find * -type f | sort); do printf '%s=%s ' $f "$(cat $f)"; done"#)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.root);
    }
}

#[test]
fn power_loss_leaves_only_synced_contents_and_names() {
    let machine = Machine::new("power");
    fs::write(machine.disk.join("a"), "old").unwrap();
    // Each script starts from the result of the previous one.
    for (script, expected) in [
        ("printf more >> a", "a=old "),
        ("printf 1 >> a; sync a; printf 2 >> a", "a=old1 "),
        ("printf X | dd of=a conv=notrunc", "a=old1 "),
        ("printf X | dd of=a conv=notrunc,fdatasync", "a=Xld1 "),
        ("printf Y | dd of=a conv=notrunc oflag=dsync", "a=Yld1 "),
        ("truncate -s 1 a", "a=Yld1 "),
        ("truncate -s 1 a; sync a", "a=Y "),
        ("rm a", "a=Y "),
        ("printf new > b; sync b", "a=Y "),
        ("printf new > b; sync b; mv b a", "a=Y "),
        ("printf new > b; sync b; mv b a; sync .", "a=new "),
        ("printf lost > b; mv b a; sync .", "a= "),
        ("mkdir d; printf 1 > d/c; sync d/c d", "a= "),
        ("mkdir d; printf 1 > d/c; sync d/c d .; mv d e", "a= d/c=1 "),
        // The new file is likely to get the inode number of the removed one.
        ("rm d/c; printf 2 > d/f; sync d/f", "a= d/c=1 "),
        ("rm a; sync .", "d/c=1 "),
    ] {
        machine.run(script);
        assert_eq!(machine.lose_power(None), expected, "after `{script}`");
    }

    let mut tails = std::collections::BTreeSet::new();
    for seed in 0..12 {
        machine.run("printf 1 > d/c; sync d/c; printf 234 >> d/c");
        tails.insert(machine.lose_power(Some(&mut Random(seed))));
    }
    assert!(tails.len() > 1 && tails.contains("d/c=1 "), "{tails:?}");
    assert!(tails.iter().all(|tail| "d/c=1234".starts_with(tail.trim_end())), "{tails:?}");
}

#[test]
fn faults_affect_only_the_process_and_its_disk() {
    let machine = Machine::new("settings");
    machine.run("printf 12 > a");
    machine.preload.set(Setting::IsFull, 1).unwrap();
    let refused = machine.try_run("printf 3 | dd of=a conv=notrunc oflag=append");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("No space left"), "{refused:?}");
    machine.run("printf X | dd of=a conv=notrunc; printf 1 > ../disk-of-another-node");
    assert_eq!(machine.preload.count(Counter::RefusedWrites).unwrap(), 1);

    machine.preload.set(Setting::SyncDelayMs, 1).unwrap();
    machine.run("sync a ../disk-of-another-node");
    assert_eq!(machine.preload.count(Counter::DelayedSyncs).unwrap(), 1);

    let year = || machine.run("date +%Y").trim().parse::<u32>().unwrap();
    machine.preload.set(Setting::ClockOffsetSeconds, -10 * 366 * 86_400).unwrap();
    let shifted = year();
    machine.preload.end_faults().unwrap();
    assert!(year() >= shifted + 10);
    assert!(machine.preload.count(Counter::ShiftedClockReads).unwrap() > 0);

    machine.preload.set(Setting::IsStalled, 1).unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| machine.run("printf 3 >> a"));
        while machine.preload.count(Counter::StalledCalls).unwrap() == 0 && !writer.is_finished() {
            std::thread::yield_now();
        }
        let during = fs::read_to_string(machine.disk.join("a")).unwrap();
        machine.preload.end_faults().unwrap();
        assert_eq!(during, "X2");
    });
    assert_eq!(machine.run("cat a"), "X23");
}
