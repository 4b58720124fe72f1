//! Finds the parts of an answer that look like an error, although its protocol calls it a success.
//!
//! This reads English words and usual field names, so it can be wrong. Therefore a complaint never makes an operation `ok` or `fail`.
//! It only prevents that, and the run asks the user to describe the answer.

use serde_json::{Map, Value};

use crate::operation::{Access, Operation};

/// Words of texts that report a success, and of those that report anything else.
const YES: &str = "ok true ack done success successful successfully succeeded stored saved written set created updated added applied committed swapped";
const NO: &str = "no not false err error exception fail failed failure cannot unable unavailable unknown invalid timeout timed busy full \
    refused rejected denied aborted conflict mismatch retry redirect moved pending queued";
/// Further such words. They count only in a field that tells the outcome, because elsewhere they can be data.
const GOOD_STATUS: &str = "okay yes good fine found exists hit present accepted acknowledged complete completed finished inserted replaced \
    modified deleted appended enqueued dequeued empty acquired granted released renewed alive unchanged noop leader healthy active ready up";
const BAD_STATUS: &str = "wrong bad nok declined dropped discarded overloaded exceeded exhausted expired stale lost readonly again later \
    throttled forbidden unauthorized cancelled canceled notleader noleader wrongleader unsuccessful";
/// Words which say that the node does not serve.
const OUTAGE: &str = "leader leadership notleader noleader primary quorum majority timeout timed deadline unavailable busy full overloaded \
    exhausted throttled readonly shutdown shutting dropped";
/// Words which say that a condition does not hold.
const MISMATCH: &str =
    "mismatch mismatched match conflict compare comparison precondition differs held locked";
/// What a field for errors holds if there is none, without its words of `FILLERS`.
const NO_ERROR: &str = "no none nil null ok success unspecified unset noerror 0";
const FILLERS: &str = "err error code status type kind e k";

/// Words in the names of fields that are empty or missing after a success.
const ERROR_FIELDS: &str =
    "err errs error errors errno errcode errmsg errstr errorcode errormsg errormessage exception";
const TROUBLE_FIELDS: &str = "fail failed failure failures fault problem reject rejected rejection refused refusal denied declined dropped \
    aborted conflict busy unavailable overloaded throttled timed timedout redirect retry wrong wrongleader notleader";
/// With these words, such a field is about something else than this request.
const OTHER_FIELDS: &str = "no last total max tolerance";
/// The last words in the names of fields that are `true` after any success, after a change, and after a change with a condition.
const SUCCESS_FIELDS: &str = "ok success successful succeed succeeded result status stored applied committed";
const CHANGE_FIELDS: &str = "accepted ack acked acknowledged done written saved persisted replicated leader";
const CONDITION_FIELDS: &str = "swapped matched exchanged acquired granted released";
/// The same for fields with a code or the name of an outcome, and for those with a sentence about it.
const CODE_FIELDS: &str = "code status rc ret retcode statuscode outcome";
const TEXT_FIELDS: &str = "message msg reason detail cause result state";

/// A part of an answer that looks like an error.
#[derive(Debug)]
pub(super) struct Complaint<'a> {
    /// A JSON pointer. It is empty for the whole answer.
    pub(super) place: String,
    pub(super) value: &'a Value,
    /// Otherwise some servers mean a success by it, as by `"status": 1`.
    pub(super) is_clear: bool,
}

/// What decides the meaning of a field, besides its name.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) operation: &'a Operation,
    /// In protobuf, a message that is present was set on purpose, even if it is empty.
    pub(super) is_protobuf: bool,
}

/// What one field says.
#[derive(Clone, Copy, PartialEq)]
enum Says {
    Yes,
    /// It has room for an error, and holds none.
    NoError,
    Nothing,
    /// It names a leader. That is a refusal, unless a field beside it tells the outcome.
    AskElsewhere,
    /// It counts unless a field beside it says yes.
    PerhapsNo,
    No,
}

impl Complaint<'_> {
    /// Its words, with a space after them. A flag has them in its name.
    pub(super) fn text(&self) -> String {
        let is_named = matches!(self.value, Value::Bool(_) | Value::Object(_));
        format!("{} {} ", if is_named { &self.place } else { "" }, self.value)
    }
}

impl Reader<'_> {
    /// All complaints in an answer, at any depth.
    pub(super) fn complaints(self, answer: &Value) -> Vec<Complaint<'_>> {
        let mut found = Vec::new();
        if *answer == false
            || answer.as_str().is_some_and(|text| plain_words(text).any(|word| is_in(NO, word)))
        {
            found.push(Complaint { place: String::new(), value: answer, is_clear: true });
        }
        self.search(answer, "", &mut found);
        found
    }

    fn search<'v>(self, value: &'v Value, place: &str, found: &mut Vec<Complaint<'v>>) {
        let is_nested = |value: &Value| value.is_object() || value.is_array();
        let items = value.as_array().into_iter().flatten().enumerate();
        for (number, item) in items.filter(|(_, item)| is_nested(item)) {
            self.search(item, &format!("{place}/{number}"), found);
        }
        let fields = value.as_object().into_iter().flatten();
        let fields = Vec::from_iter(fields.map(|(name, value)| (name, value, self.field(name, value))));
        let has = |wanted| fields.iter().any(|(.., says)| *says == wanted);
        let (is_affirmed, has_no_error) = (has(Says::Yes), has(Says::NoError));
        for (name, value, says) in fields {
            let place = || format!("{place}/{}", name.replace('~', "~0").replace('/', "~1"));
            let is_doubtful = says == Says::PerhapsNo || says == Says::AskElsewhere && !has_no_error;
            if says == Says::No || is_doubtful && !is_affirmed {
                found.push(Complaint { place: place(), value, is_clear: says == Says::No });
            } else if is_nested(value) {
                self.search(value, &place(), found);
            }
        }
    }

    fn field(self, name: &str, value: &Value) -> Says {
        let words = words(name);
        let has = |list| words.iter().any(|word| is_in(list, word));
        let ends = |list| words.last().is_some_and(|word| is_in(list, word));
        let is_trouble =
            has(TROUBLE_FIELDS) || has("not") && has("leader") || has("no") && has("leader quorum");
        if has(ERROR_FIELDS) && !has(OTHER_FIELDS)
            || is_trouble && (!has(OTHER_FIELDS) || has("leader quorum"))
        {
            return match value {
                // A list or a map has a plural name.
                Value::Object(fields) if fields.is_empty() && self.is_protobuf && !name.ends_with('s') => {
                    Says::No
                }
                _ if is_no_error(value) => Says::NoError,
                // The default of many enums, and a code as in HTTP.
                _ if *value == 200 || value.as_str().is_some_and(|text| text.ends_with("UNKNOWN")) => {
                    Says::PerhapsNo
                }
                _ if has(ERROR_FIELDS) || *value == true => Says::No,
                _ => Says::PerhapsNo,
            };
        }
        if has("leader") && has("hint") && !is_no_error(value) && *value != -1 {
            return Says::AskElsewhere;
        }
        let is_flag = ends(CHANGE_FIELDS) && !self.operation.is_read()
            || ends(CONDITION_FIELDS) && is_conditional(self.operation);
        let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
        match (value, number) {
            (Value::Bool(true), _) if ends(SUCCESS_FIELDS) || is_flag && !ends("leader") => Says::Yes,
            (Value::Bool(false), _) if ends(SUCCESS_FIELDS) && words.len() == 1 => Says::No,
            (Value::Bool(false), _) if ends(SUCCESS_FIELDS) || is_flag => Says::PerhapsNo,
            (_, Some(code)) if ends(CODE_FIELDS) => match code {
                0.0 => Says::NoError,
                // As in HTTP, where it promises nothing.
                202.0 => Says::PerhapsNo,
                200.0..300.0 => Says::Yes,
                300.0..600.0 => Says::No,
                _ => Says::PerhapsNo,
            },
            (_, Some(0.0)) if ends("ok success succeeded") => Says::PerhapsNo,
            (_, Some(1.0)) if ends("ok success successful succeeded") => Says::Yes,
            (Value::String(text), None) => {
                let is_enum = text.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_');
                let is_code = ends(CODE_FIELDS) || ends("result") && is_enum;
                if is_code || ends(TEXT_FIELDS) {
                    status(text, is_code)
                } else if plain_words(text).any(|word| is_in(NO, word)) {
                    Says::No
                } else {
                    Says::Nothing
                }
            }
            _ => Says::Nothing,
        }
    }
}

/// What the text in a field that tells the outcome says. A code that is not known as a success may be anything.
fn status(text: &str, is_code: bool) -> Says {
    let words = words(text);
    let has = |list| words.iter().any(|word| is_in(list, word));
    if has("ok success none noerror no") && names_no_error(text) && !text.eq_ignore_ascii_case("no") {
        if is_code { Says::Yes } else { Says::Nothing }
    } else if has(NO) || has(BAD_STATUS) {
        Says::No
    } else if !is_code || words.is_empty() {
        Says::Nothing
    } else if has(YES) {
        Says::Yes
    } else if has(GOOD_STATUS) && (words.len() == 1 || !has("leader")) {
        Says::Nothing
    } else {
        Says::PerhapsNo
    }
}

/// Whether the value of a field for errors says that there is none.
fn is_no_error(value: &Value) -> bool {
    let has_code = |fields: &Map<String, Value>| {
        fields.keys().any(|name| words(name).last().is_some_and(|word| is_in(CODE_FIELDS, word)))
    };
    match value {
        Value::Null => true,
        Value::Bool(is_true) => !is_true,
        Value::Number(code) => code.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty() || names_no_error(text),
        Value::Array(items) => items.iter().all(is_no_error),
        Value::Object(fields) => {
            fields.is_empty()
                || has_code(fields) && fields.values().all(|field| !field.is_object() && is_no_error(field))
        }
    }
}

/// `OK`, `<nil>`, `no error`, `ErrNone`, or an enum with the name of its type: `PUT_ERROR_UNSPECIFIED`.
fn names_no_error(text: &str) -> bool {
    let mut words = words(text);
    let is_enum = !text.contains(' ') && words.iter().rev().nth(1).is_some_and(|word| is_in(FILLERS, word));
    words.retain(|word| !is_in(FILLERS, word));
    match &words[..] {
        [word] => is_in(NO_ERROR, word),
        [rest @ .., word] => is_enum && is_in(NO_ERROR, word) && !rest.iter().any(|word| is_in(NO, word)),
        [] => false,
    }
}

/// Whether the operation takes effect only if a value matches, a lock is free, or the like.
pub(crate) fn is_conditional(operation: &Operation) -> bool {
    use Access::{Acquire, EndLease, Expect, Lease, Release};
    let first = operation.steps.first().map(|step| step.access);
    matches!(first, Some(Expect(_) | Acquire(_) | Release(_) | Lease(..) | EndLease(_)))
}

/// Whether a text reports a success, or repeats the value that was written.
pub(super) fn says_success(text: &str, written: Option<u64>) -> bool {
    plain_words(text).any(|word| is_in(YES, word) || written.is_some() && word.parse().ok() == written)
}

/// Whether the text of an error says that the node does not serve.
pub(super) fn says_outage(text: &str) -> bool {
    words(text).iter().any(|word| is_in(OUTAGE, word))
}

/// Whether it says that a condition does not hold.
pub(crate) fn says_mismatch(text: &str) -> bool {
    words(text).iter().any(|word| is_in(MISMATCH, word)) && !says_outage(text)
}

/// Whether it says that a key does not exist.
pub(super) fn says_absent(text: &str) -> bool {
    let letters = words(text).concat().to_lowercase();
    ["notfound", "nokey", "nosuch", "notexist", "noent", "missing", "absent"]
        .iter()
        .any(|part| letters.contains(part))
}

fn plain_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// It also splits `errorCode`. That is not for all texts: random letters, as in base64, would have short words.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for word in plain_words(text) {
        let mut start = 0;
        for (before, pair) in word.as_bytes().windows(2).enumerate() {
            if pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase() {
                words.push(&word[start..=before]);
                start = before + 1;
            }
        }
        words.push(&word[start..]);
    }
    words
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(operation: &Operation, answer: &str) -> Vec<String> {
        let answer = serde_json::from_str(answer).expect(answer);
        let complaints = Reader { operation, is_protobuf: true }.complaints(&answer);
        complaints.into_iter().map(|complaint| complaint.place).collect()
    }

    #[test]
    fn each_spelling_of_an_error_is_found_and_its_twin_is_not() {
        let write = Operation::write("k", 5);
        for (form, bad, good) in [
            (r#"{"error_code":@}"#, "12", "0"),
            (r#"{"errorMessage":@}"#, r#""x""#, r#""""#),
            (r#"{"ErrMsg":@}"#, r#""x""#, r#""<nil>""#),
            (r#"{"errcode":@}"#, r#""7""#, r#""0""#),
            (r#"{"Err":@}"#, r#""ErrWrongLeader""#, r#""OK""#),
            (r#"{"error":@}"#, r#""NO_LEADER""#, r#""NO_ERROR""#),
            (r#"{"error":@}"#, r#""PUT_ERROR_STALE""#, r#""PUT_ERROR_UNSPECIFIED""#),
            (r#"{"error":@}"#, r#""ERROR""#, r#""ErrNone""#),
            (r#"{"error":@}"#, r#"{"code":3,"message":""}"#, r#"{"code":0,"message":""}"#),
            (r#"{"region_error":@}"#, r#"{"message":"","not_leader":{}}"#, "null"),
            (r#"{@:{}}"#, r#""not_leader""#, r#""stored""#),
            (r#"{"header":{"error":{"type":@}}}"#, r#""X""#, "\"\",\"code\":0"),
            (r#"{"header":{"status":{"code":@}}}"#, "14", "0"),
            (r#"{"results":[{},{"error":@}]}"#, r#""x""#, "null"),
            (r#"[{"writeErrors":@}]"#, r#"[{"index":0}]"#, "[]"),
            (r#"{"code":@}"#, "-1", "200"),
            (r#"{"retCode":@}"#, "1", "0"),
            (r#"{"status":@}"#, r#""WRONG_LEADER""#, r#""STATUS_OK""#),
            (r#"{"status":@}"#, r#""LEADER_CHANGED""#, r#""NoError""#),
            (r#"{"status":@}"#, r#""STATUS_UNSPECIFIED""#, r#""COMMITTED""#),
            (r#"{"result":@}"#, r#""FOLLOWER""#, r#""SUCCESS""#),
            (r#"{"outcome":@}"#, r#""NotLeader""#, r#""Applied""#),
            (r#"{"message":@}"#, r#""proposal dropped""#, r#""hello""#),
            (r#"{"wrong_leader":@}"#, "true", "false"),
            (r#"{"noLeader":@}"#, "true", "false"),
            (r#"{"failure_reason":@}"#, r#""x""#, r#""""#),
            (r#"{"success":@,"leader_hint":""}"#, "false", "true"),
            (r#"{"isSuccess":@}"#, "false", "true"),
            (r#"{"leader_hint":"n2"@}"#, "", r#","error":"""#),
            (r#"{"error_type":"UNKNOWN"@}"#, "", r#","success":true"#),
            (r#"{"accepted":@}"#, "false", "true"),
            (r#"{"ok":@}"#, "0.0", "1.0"),
            (r#"{"is_leader":false@}"#, "", r#","ok":true"#),
            (r#"{"code":7@}"#, "", r#","status":"ok""#),
        ] {
            assert_eq!(places(&write, &form.replace('@', bad)).len(), 1, "{form}: {bad}");
            assert_eq!(places(&write, &form.replace('@', good)), [""; 0], "{form}: {good}");
        }
    }

    #[test]
    fn a_field_that_is_about_something_else_is_no_complaint() {
        let shared =
            r#"{"found":false,"created":false,"swapped":false,"last_error":"x","errors":{},"id":"aNoB"}"#;
        assert_eq!(places(&Operation::write("k", 5), shared), [""; 0]);
        assert_eq!(places(&Operation::cas("k", 5, 6), shared), ["/swapped"]);
        assert_eq!(
            places(&Operation::read("k"), r#"{"status":"FOUND","written":false,"result":"MTAw"}"#),
            [""; 0]
        );
    }
}
