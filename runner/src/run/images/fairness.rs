//! Which crash images a system must survive. An image that no real crash could leave, or that the system makes no promise about, would
//! accuse it falsely.

use rafture_nemesis::disk::images::Power;
use rafture_nemesis::fault::{FaultKind, FaultSpec, Imaging, Target};
use rafture_reports::fault::FaultSpan;
use rafture_workloads::systems::System;

use crate::run::{Arguments, features};

/// Whose power may fail in the images of a run.
///
/// # Errors
/// Why the run can have no images, with a hint.
pub(in crate::run) fn power(arguments: &Arguments, system: &dyn System) -> Result<Power, &'static str> {
    let (profile, avoided) = (system.profile(), features::avoided(system));
    // An avoided fault with a shape, a target or a kind of nodes rules out the images that include it.
    let avoids = |fault: &str| {
        let fault = FaultSpec::recorded(fault);
        avoided.iter().any(|one| {
            one.kind.anywhere() == fault.kind
                && (one.shape.is_none() || one.shape == fault.shape)
                && (fault.target.is_some() || one.target.is_none_or(|target| target != Target::All))
        })
    };
    if arguments.hosts.is_some() {
        return Err("with `--hosts`, the disks are on other machines (hint: leave one of them out)");
    } else if arguments.exact {
        return Err("an exact run has its disks in a VM (hint: leave one of them out)");
    } else if arguments.system.is_maelstrom() {
        return Err("the services of a program for Maelstrom are in memory (hint: leave the flag out)");
    } else if profile.forgets_when_killed
        || profile.guarantees.lacks_safe_failover
        || ["kill@all", "crash-point:kill"].into_iter().any(avoids)
    {
        return Err(
            "the system does not promise to survive the kill of all nodes (hint: see its description)",
        );
    }
    let losses = ["power-loss", "torn-write", "crash-point:power-loss", "crash-point:torn-write"];
    Ok(if features::gives_up_durability(arguments, system) || losses.into_iter().any(avoids) {
        Power::Stays
    } else if avoids("power-loss@all") {
        Power::FailsAtOne
    } else {
        Power::FailsAtAll
    })
}

/// The faults that a fork of this instant cannot end, because their targets are joining or leaving. `None` if a fault rules out any image
/// of this instant.
pub(super) fn lasting(faults: &[FaultSpan], time_ns: u64) -> Option<Vec<&FaultSpan>> {
    let mut lasting = Vec::new();
    // A fault that was skipped has no time.
    for fault in faults.iter().filter(|fault| (1..=time_ns).contains(&fault.planned_ns)) {
        let is_active = fault.undone_ns.is_none_or(|undone_ns| undone_ns > time_ns);
        match FaultKind::recorded(&fault.kind).images {
            Imaging::Never => return None,
            Imaging::Afterwards if is_active => return None,
            Imaging::WithoutTargets if is_active => lasting.push(fault),
            Imaging::Always | Imaging::Afterwards | Imaging::WithoutTargets => {}
        }
    }
    Some(lasting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_rules_out_images_for_its_time_for_good_or_for_its_targets() {
        for (kind, during, after) in [
            ("partition", Some(0), Some(0)),
            ("membership", Some(1), Some(0)),
            ("swap-addresses", None, Some(0)),
            ("a-fault-of-a-description", None, Some(0)),
            ("clock", None, None),
            ("amnesia", None, None),
            ("io-error", None, None),
        ] {
            let faults = [FaultSpan {
                kind: kind.into(),
                planned_ns: 10,
                undone_ns: Some(20),
                ..FaultSpan::default()
            }];
            let found = [5, 15, 25].map(|time_ns| lasting(&faults, time_ns).map(|all| all.len()));
            assert_eq!(found, [Some(0), during, after], "{kind}");
        }
    }

    #[test]
    fn power_fails_only_as_far_as_the_system_promises() {
        let folder = tempfile::tempdir().expect("a folder");
        let of = |keys: &str, option: &str| {
            let file = folder.path().join("a.toml");
            let sync = "options.sync = { values = ['on', 'off'], gives-up.off = 'durability' }";
            std::fs::write(
                &file,
                format!("client = 'resp'\nnode.command = ['a', '{{sync}}']\n{sync}\n{keys}"),
            )
            .expect("a file");
            let arguments = Arguments {
                system: file.to_str().expect("a path").into(),
                options: vec![option.into()],
                ..Arguments::default()
            };
            power(&arguments, &*arguments.configured_system().expect("a system")).ok()
        };
        assert_eq!([of("", "sync=on"), of("", "sync=off")], [Some(Power::FailsAtAll), Some(Power::Stays)]);
        for (avoided, expected) in [
            ("power-loss@all", Some(Power::FailsAtOne)),
            ("power-loss@leader", Some(Power::Stays)),
            ("torn-write", Some(Power::Stays)),
            ("pause", Some(Power::FailsAtAll)),
            ("kill@all", None),
            ("crash-point", None),
        ] {
            assert_eq!(of(&format!("avoid-faults = ['{avoided}']"), "sync=on"), expected, "{avoided}");
        }
    }
}
