//! Texts in the form in which earlier releases have stored them. Later nights and the files of users are compared with that form.

/// The length of [`error_name`].
const NAME_CHARACTERS: usize = 80;

/// The sentence as releases up to 0.2.0 had it.
pub fn of_first_releases(sentence: &str) -> String {
    sentence.replace("exited unexpectedly", "ended by itself")
}

/// The `anomaly` in the [`Cause`](super::Cause) of a run that did not work. With another name, a known cause would be reported as new.
pub(super) fn error_name(message: &str) -> String {
    of_first_releases(message).chars().filter(|c| !c.is_ascii_digit()).take(NAME_CHARACTERS).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_cause_of_an_unexpected_exit_has_its_released_spelling() {
        let cause = super::error_name("n1 exited unexpectedly with exit code 7");
        assert_eq!(cause, "n ended by itself with exit code ");
    }
}
