//! Two causes never share a signature.

use super::check;

cases! {
    #[ignore = "second tier: a night"]
    accepted_name_hides_its_opposite,
        [("server.py", "\"k1\": 99", "\"k1\": 101"), ("case.txt", "\n1\n", "\n0\n")];
    #[ignore = "second tier: waits for a cluster"]
    second_unwrap_is_not_shown;
    #[ignore = "second tier: waits for a cluster"]
    go_signal_in_c_code;
    #[ignore = "second tier: waits for a cluster"]
    jvm_notice_hides_reason,
        [("server.py", "Picked up JAVA_TOOL_OPTIONS", "agent loaded with"), ("case.txt", "picked-up", "agent")],
        [
            ("server.py", "Picked up JAVA_TOOL_OPTIONS", "agent loaded with"),
            ("server.py", "went back\", flush", "went back\", file=open('kv.log', 'a'), flush"),
            ("case.txt", "picked-up", "agent"),
        ];
    #[ignore = "second tier: waits for a cluster"]
    numeric_levels_in_log_file;
}
