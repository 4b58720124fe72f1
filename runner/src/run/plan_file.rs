//! The values of flags that `plan.json` has as the user has typed them.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::flags::Switch;
use super::{FaultList, SystemName};

macro_rules! stored_as_text {
    ($($type:ty: $parse:expr;)+) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
                let parse: fn(&str) -> Result<$type, &'static str> = $parse;
                parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
            }
        }
    )+};
}

stored_as_text! {
    SystemName: |text| Ok(text.into());
    FaultList: |text| Ok(text.into());
    Switch: str::parse;
}
