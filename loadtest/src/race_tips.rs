//! Suggests alternatives to flags that `loadtest race` does not support. People paste whole curl commands,
//! and clap's own tips would mislead them by suggesting a similar flag, or passing the word as a URL.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Flags of curl and of the other subcommands, and the tip for each group.
const TIPS: &[(&str, &str)] = &[
    ("-u --user --basic", "for basic authentication, use -H 'Authorization: Basic BASE64'"),
    ("--oauth2-bearer", "use -H 'Authorization: Bearer TOKEN'"),
    ("-A --user-agent", "use -H 'User-Agent: NAME'"),
    ("--referer", "use -H 'Referer: URL'"),
    ("-F --form --form-string", "use -d NAME=VALUE, or pass a raw multipart body with --data-binary"),
    ("--data-urlencode --data-ascii", "use -d NAME=VALUE, with the value already URL-encoded"),
    ("-G --get --url-query", "put the parameters in the URL; for a GET request, add -X GET"),
    ("-T --upload-file", "use -X PUT --data-binary @FILE"),
    ("-c --cookie-jar", "remove it: each buyer has its own cookie jar. For a login, see --init"),
    ("--cacert --capath", "set SSL_CERT_FILE or SSL_CERT_DIR, or skip verification with -k"),
    ("-m --max-time --connect-timeout --timeout", "remove it: each request times out after 60 seconds"),
    ("--retry --retry-delay", "remove it: a purchase is retried automatically after a 429 or 5xx"),
    ("-o --output -O -D --dump-header", "remove it: the summary shows an example of each kind of response"),
    ("-f --fail --fail-with-body", "remove it: the exit status reports the verdict"),
    ("-x --proxy --resolve --connect-to", "use the shop's direct address, with -H 'Host: NAME' if needed"),
    ("--target --host", "pass the purchase endpoint's full URL, without a flag"),
    ("--capacity", "use --seats with the number of seats that are still free"),
    ("--users --vus --clients", "use --buyers; each buyer makes one purchase"),
    ("-t --run-time --duration --iterations", "a run ends when the shop sells out; repeat it with --rounds"),
];
/// The tip for a flag that is not in [`TIPS`].
const GENERAL_TIP: &str = "only some of curl's flags are supported; see `loadtest race --help`";

/// Replaces clap's tips for an unknown flag. A likely typo keeps its suggestion.
pub(crate) fn add_to(error: &mut clap::Error) {
    if error.kind() != ErrorKind::UnknownArgument {
        return;
    }

    let flag = error.get(ContextKind::InvalidArg).map_or_default(ToString::to_string);
    let entry = TIPS.iter().find(|(flags, _)| flags.split(' ').any(|name| name == flag));
    if entry.is_some() {
        error.remove(ContextKind::SuggestedArg);
        // The usage line would also show the similar flag.
        error.remove(ContextKind::Usage);
    }
    let tip = entry.map_or(GENERAL_TIP, |(_, tip)| tip);
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
}
