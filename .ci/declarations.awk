# Prints Rust files without what cannot change a public item: comments, the bodies of functions, and modules of tests.
# Private types stay, because they decide whether a public type is `Send`. It relies on the indentation of rustfmt.
FNR == 1 { print FILENAME; end_of_body = ""; in_signature = 0 }
end_of_body != "" { if ($0 == end_of_body) end_of_body = ""; next }
/^ *(\/\/|$)/ { next }
{ print }
/^ *(pub(\([^)]*\))? )?((const|async|unsafe) )*fn / || /^mod tests \{$/ {
    in_signature = 1
    indentation = $0
    sub(/[^ ].*/, "", indentation)
}
in_signature && /[;}]( *\/\/.*)?$/ { in_signature = 0 }
in_signature && /\{$/ { in_signature = 0; end_of_body = indentation "}" }
