//! `tune.json`. The commit 4b444a4 had other names for two keys, and releases up to 0.5.0 wrote both names.

use serde_json::Value;

use super::{Object, objects, rename};

pub(super) fn convert(tuning: &mut Object) {
    rename_everywhere(tuning);
    for setting in objects(tuning, "candidates") {
        // It was `[null, null]` if nothing was measured.
        let interval = setting.get_mut("false_elections_per_hour_interval");
        interval.filter(|interval| interval[1].is_null()).map(Value::take);
    }
}

fn rename_everywhere(object: &mut Object) {
    rename(object, "without_end", "unfinished");
    rename(object, "burden", "condition");
    for key in Vec::from_iter(object.keys().cloned()) {
        objects(object, &key).for_each(rename_everywhere);
    }
}
