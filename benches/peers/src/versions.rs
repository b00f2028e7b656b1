//! Figures are published only against current releases of the other systems.

use crate::record::Record;
use crate::system::System;

/// The oldest release that counts as current, and the name under which a run records the version.
fn oldest(system: System) -> Option<(&'static str, [u32; 2])> {
    match system {
        System::Etcd => Some(("etcd", [3, 5])),
        System::Zookeeper => Some(("ZooKeeper", [3, 9])),
        System::Redis | System::Redlock => Some(("Redis", [8, 0])),
        _ => None,
    }
}

/// Refuses a run in which a measured system is outdated, or of unknown version.
pub(crate) fn publishable(record: Record) -> Result<Record, String> {
    let measured = record.lines.iter().map(|line| line.variant.system());
    let mut systems = measured.chain(record.failovers.iter().map(|failover| failover.system));
    systems.try_for_each(|system| check(system, &record.about))?;
    Ok(record)
}

fn check(system: System, about: &[(String, String)]) -> Result<(), String> {
    let Some((name, oldest @ [major, minor])) = oldest(system) else { return Ok(()) };
    let version = about.iter().find(|(key, _)| key == name).map_or("unknown", |(_, version)| version);
    let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
    match numbers[..] >= oldest[..] {
        true => Ok(()),
        false => Err(format!("the version of {name} is {version}: measure against {major}.{minor} or newer")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_or_unknown_version_is_not_published() {
        let etcd = |version: &str| check(System::Etcd, &[("etcd".into(), version.into())]).is_ok();
        assert_eq!(["3.4.23-4+b4", "3.5.16-4", "3.10.0", "4.0.0"].map(etcd), [false, true, true, true]);
        assert!(check(System::Redlock, &[]).unwrap_err().contains("Redis is unknown"));
    }
}
