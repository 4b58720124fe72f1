//! The descriptions of real clusters that come with rafture. `doctor` installs and starts each, and tries all of its requests.

use std::path::Path;

use crate::command::{Load, end, has, has_python, in_repository, need, rafture, reserve, skip};

fn assert_works(system: &str, texts: &[&str]) {
    need!(has_python());
    reserve(Load::Alone);
    let mut command = rafture(&format!("doctor {system}"));
    let Some(ended) = end(command.current_dir(in_repository("examples/workloads"))).if_possible() else {
        return;
    };
    texts.iter().for_each(|text| ended.assert_says(0, text));
}

#[test]
#[ignore = "second tier: another system"]
fn nats_has_its_streams_and_its_consumers() {
    need!(has("go", &["version"]));
    assert_works("nats-streams@2.15.1", &["8 groups: stream/0 on", "yes fault move", "yes fault in stream/"]);
    assert_works("nats-consumers.toml@2.15.1", &["rejects a changed result of `list-consumers`"]);
}

#[test]
#[ignore = "second tier: another system"]
fn kafka_has_its_partitions_and_its_transactions() {
    need!(has("mvn", &["--version"]));
    assert_works("kafka-cluster@4.4.0", &["partition/2 on", "yes fault in partition/"]);
    assert_works("kafka-transactions.toml@4.4.0", &["rejects a changed result of `read-all`"]);
}

#[test]
#[ignore = "second tier: another system"]
fn valkey_has_its_shards() {
    need!(has("micromamba", &["--version"]));
    assert_works("valkey-cluster@9.1.0", &["shard/2 on", "yes fault in shard/"]);
}

#[test]
#[ignore = "second tier: another system"]
fn patroni_has_its_database() {
    need!(has("etcd", &["--version"]));
    if !["postgresql", "python3/dist-packages/etcd"]
        .iter()
        .all(|name| Path::new("/usr/lib").join(name).exists())
    {
        return skip("Debian's postgresql or python3-etcd is not installed");
    }
    assert_works("patroni@4.1.6", &["yes transfer", "yes fault in database"]);
}
