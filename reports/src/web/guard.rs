//! Decides which requests are allowed, and what browsers may do with the answers.
//!
//! A page of another site could make a browser send requests to this server, and use a host name that points to loopback.
//! Therefore the `Host` header must be a loopback name, unless the server requires a token. No request can change anything.

use std::net::IpAddr;

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::{Server, Shared, frame};

const COOKIE: &str = "rafture_token";

/// Pages may use the server's own styles, scripts and images, and nothing inline.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self' data:; connect-src 'self'; \
    form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

pub(super) async fn guard(State(server): Shared, request: Request, next: Next) -> Response {
    let mut response = match refuse(&server, &request) {
        Some(refusal) => refusal,
        None => next.run(request).await,
    };
    add_headers(response.headers_mut());
    response
}

/// The error page for a request that is not allowed.
fn refuse(server: &Server, request: &Request) -> Option<Response> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let refusal = frame::failure(
            StatusCode::METHOD_NOT_ALLOWED,
            "This server only shows the store. It cannot change anything.",
        );
        return Some(([(header::ALLOW, "GET, HEAD")], refusal).into_response());
    }
    if server.is_loopback && !has_loopback_host(request) {
        let why = "This server accepts only the host names localhost and 127.0.0.1. For another name, start it with a token.";
        return Some(frame::failure(StatusCode::MISDIRECTED_REQUEST, why));
    }
    let token = server.token.as_deref()?;
    if is_known(token, request.headers()) {
        return None;
    }
    if query(request.uri()).find(|(name, _)| name == "token").is_some_and(|(_, sent)| is_equal(&sent, token))
    {
        return Some(set_cookie(token, request.uri()));
    }
    let why = "This server needs a token. Open /?token=… once, or send the header `Authorization: Bearer …`.";
    let refusal = frame::failure(StatusCode::UNAUTHORIZED, why);
    Some(([(header::WWW_AUTHENTICATE, "Bearer")], refusal).into_response())
}

fn has_loopback_host(request: &Request) -> bool {
    let header = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host = request.uri().authority().map(Authority::as_str).or(header).unwrap_or("");
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or(""),
        None => host.split(':').next().unwrap_or(""),
    };
    name.eq_ignore_ascii_case("localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn is_known(token: &str, headers: &HeaderMap) -> bool {
    let texts = |name: HeaderName| headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    let bearer = texts(header::AUTHORIZATION).filter_map(|value| value.strip_prefix("Bearer "));
    let cookies = texts(header::COOKIE).flat_map(|value| value.split(';'));
    let own = cookies.filter_map(|cookie| cookie.trim().strip_prefix(COOKIE)?.strip_prefix('='));
    // Compare with all of them, so that the time does not reveal which one matched.
    bearer.chain(own).fold(false, |known, sent| is_equal(sent.trim(), token) | known)
}

fn query(uri: &Uri) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(uri.query().unwrap_or("").as_bytes())
}

/// Stores the token in a cookie and redirects to the same page without the token in its address.
fn set_cookie(token: &str, uri: &Uri) -> Response {
    let rest = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(query(uri).filter(|(name, _)| name != "token"))
        .finish();
    let mark = if rest.is_empty() { "" } else { "?" };
    // A path that starts with two slashes would lead to another host.
    let location = format!("/{}{mark}{rest}", uri.path().trim_start_matches('/'));
    let cookie = format!("{COOKIE}={token}; Path=/; HttpOnly; SameSite=Strict");
    let headers = [(header::LOCATION, location), (header::SET_COOKIE, cookie)];
    (StatusCode::SEE_OTHER, headers).into_response()
}

/// Compares in a time that depends only on the lengths.
fn is_equal(sent: &str, token: &str) -> bool {
    let differences =
        sent.bytes().zip(token.bytes()).fold(0u8, |all, (a, b)| std::hint::black_box(all | (a ^ b)));
    sent.len() == token.len() && differences == 0
}

fn add_headers(headers: &mut HeaderMap) {
    let policy = headers.get(header::CONTENT_SECURITY_POLICY).cloned();
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::CACHE_CONTROL, "no-store"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    if let Some(policy) = policy {
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    }
}
