//! The stores, on a temporary directory and on a loopback server with fixed responses.
#![allow(clippy::disallowed_methods)] // The directory is real.

use std::{
    fs::{self, File},
    future::pending,
    path::Path,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use tiering::{Listing, StoreErrorKind};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    sync::oneshot,
};

use super::{
    directory::{DirectoryStore, UPLOAD_PREFIX},
    runtime::StoreRuntime,
    *,
};
use crate::config::{BrokerConfig, Sources};

fn directory(path: &Path) -> DirectoryStore {
    DirectoryStore::new(path.to_owned(), StoreRuntime::start().unwrap())
}

async fn put(store: &dyn ObjectStore, key: &str) {
    store.put(key, vec![Bytes::from("abc"), Bytes::from("def")]).await.unwrap();
}

#[tokio::test]
async fn directory_stores_objects_and_removes_empty_directories() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("new/bucket");
    let store = directory(&root);
    assert_eq!(store.list("", None).await.unwrap(), Listing::default());
    put(&store, "a/b/c").await;
    assert_eq!(store.get("a/b/c", None).await.unwrap(), "abcdef");
    assert_eq!(store.get("a/b/c", Some(2..4)).await.unwrap(), "cd");
    assert_eq!(store.get("a/b/c", Some(4..u64::MAX)).await.unwrap(), "ef");
    for key in ["../bucket/a/b/c", "/a/b/c", ""] {
        assert_eq!(store.get(key, None).await.unwrap_err().kind, StoreErrorKind::Damaged);
    }
    store.delete(&["a/b/c".to_owned(), "a/x/missing".to_owned()]).await.unwrap();
    assert_eq!(store.get("a/b/c", None).await.unwrap_err().kind, StoreErrorKind::NotFound);
    assert_eq!(fs::read_dir(&root).unwrap().count(), 0);

    // As if it had been unmounted.
    fs::remove_dir(&root).unwrap();
    assert_eq!(store.list("", None).await.unwrap_err().kind, StoreErrorKind::Unavailable);
    assert_eq!(store.get("a/b/c", None).await.unwrap_err().kind, StoreErrorKind::Unavailable);
    assert!(store.put("a", Vec::new()).await.is_err() && !root.exists());
}

#[tokio::test]
async fn directory_lists_pages_in_the_order_of_whole_keys() {
    let root = tempfile::tempdir().unwrap();
    let mut store = directory(root.path());
    store.page_keys_max = 2;
    let keys = ["c/t-", "c/t.1/0/a", "c/t/1/a", "c/t/1/b", "c/t/10/a", "c/t0", "d"];
    for key in keys.iter().rev() {
        put(&store, key).await;
    }
    for prefix in ["", "c/t/", "missing/"] {
        for after in [None, Some("c/t/"), Some("c/t/1/aa")].into_iter().chain(keys.map(Some)) {
            let rest = keys.into_iter().filter(|key| key.starts_with(prefix) && Some(*key) > after);
            let rest = Vec::from_iter(rest);
            let page = store.list(prefix, after).await.unwrap();
            assert_eq!(page.keys, &rest[..rest.len().min(2)], "{prefix} after {after:?}");
            assert_eq!(page.is_truncated, rest.len() >= 2);
        }
    }
}

#[tokio::test]
async fn put_removes_only_old_uploads() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| root.path().join(format!("{UPLOAD_PREFIX}{name}")));
    File::create(&old).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    File::create(&new).unwrap();
    let store = directory(root.path());
    put(&store, "a").await;
    assert_eq!((old.exists(), new.exists()), (false, true));
    assert_eq!(store.list("", None).await.unwrap().keys, ["a"]);
}

#[tokio::test]
async fn puts_succeed_while_deletions_remove_their_directory() {
    let root = tempfile::tempdir().unwrap();
    let store = directory(root.path());
    let churn = async |key: &str| {
        for _ in 0..10 {
            put(&store, key).await;
            assert_eq!(store.get(key, None).await.unwrap(), "abcdef");
            store.delete(&[key.to_owned()]).await.unwrap();
        }
    };
    tokio::join!(churn("a/b/1"), churn("a/b/2"), churn("a/c/3"));
    assert_eq!(store.list("", None).await.unwrap(), Listing::default());
}

#[tokio::test]
async fn request_runs_on_another_thread_and_ends_when_dropped() {
    let runtime = StoreRuntime::start().unwrap();
    let ((started, thread), (held, released)) = (oneshot::channel(), oneshot::channel::<()>());
    let request = runtime.run::<()>(async move {
        let _held = held;
        started.send(std::thread::current().name().map(str::to_owned)).unwrap();
        pending().await
    });
    tokio::select! {
        biased;
        _ = request => unreachable!(),
        thread = thread => assert_eq!(thread.unwrap().unwrap(), "object-store"),
    }
    assert!(released.await.is_err());
}

/// Options with static keys, so that no client asks a metadata service.
const S3_KEYS: &str = "aws_access_key_id=hunter1 aws_secret_access_key=hunter2";
const GCS_KEYS: &str = "google_bearer_token=hunter2";
const AZURE_KEYS: &str = "account_name=account sas_token=sig=hunter2";

fn open_with(url: &str, options: &str) -> Result<Arc<dyn ObjectStore>, crate::error::Error> {
    let options = options.split_whitespace().map(|it| format!("ottla.remote.storage.option.{it}"));
    let own = ["remote.log.storage.system.enable=true".to_owned(), format!("{URL_KEY}={url}")];
    let sources = Sources { sets: own.into_iter().chain(options).collect(), ..Sources::default() };
    open(&BrokerConfig::load(&sources)?.config.remote_storage.unwrap())
}

#[test]
fn invalid_options_are_refused_without_their_values() {
    for (url, keys, option, reason) in [
        ("s3://b", S3_KEYS, "aws_colour=hunter3", "option.aws_colour is not an option"),
        ("gs://b", GCS_KEYS, "aws_region=hunter3", "option.aws_region is not an option"),
        ("file:///b", "", "aws_region=hunter3", "a directory has no options"),
        ("s3://b", S3_KEYS, "bucket=hunter3", "the URL names the bucket"),
        ("s3://b", S3_KEYS, "aws_endpoint=hunter3:9000", "must be a URL"),
        ("s3://b", S3_KEYS, "aws_endpoint=https://a:hunter3@127.0.0.1", "without user info"),
        ("az://b", AZURE_KEYS, "endpoint=http://127.0.0.1", "allow_http=true"),
        ("s3://b", S3_KEYS, "aws_s3_express=hunter3", "[aws_s3_express]"),
        ("s3://b--x-s3", S3_KEYS, "", "S3 Express"),
        ("s3://b", "aws_access_key_id=hunter1", "", "Missing SecretAccessKey"),
        ("gs://b", "", "service_account_key=\"hunter3\"", "service account"),
    ] {
        let error = open_with(url, &format!("{keys} {option}")).unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains("hunter"), "{error}");
    }
}

/// A store for the prefix `p` whose server sends these responses, to requests without a body. The task
/// returns the first line of each request.
async fn served(
    scheme: &str,
    responses: Vec<(u16, String)>,
) -> (Arc<dyn ObjectStore>, tokio::task::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (keys, endpoint) = match scheme {
        "s3" => (S3_KEYS, "endpoint"),
        "gs" => (GCS_KEYS, "base_url"),
        _ => (AZURE_KEYS, "endpoint"),
    };
    let address = listener.local_addr().unwrap();
    let options = format!(
        "{keys} {endpoint}=http://{address} allow_http=true disable_system_certificates=true"
    );
    let server = tokio::spawn(async move {
        let mut requests = Vec::new();
        for (status, body) in responses {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            requests.extend(head.lines().next().map(str::to_owned));
            let headers = format!("connection: close\r\ncontent-length: {}", body.len());
            let response = format!("HTTP/1.1 {status} \r\n{headers}\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
        requests
    });
    (open_with(&format!("{scheme}://b/p"), &options).unwrap(), server)
}

#[tokio::test]
async fn errors_keep_only_the_status_and_the_code() {
    use StoreErrorKind::{Archived, Damaged, Denied, Full, NotFound, Throttled, Unavailable};
    let cases = [
        (404, "NoSuchKey", NotFound, "the object does not exist"),
        (404, "NoSuchBucket", Unavailable, failure::NO_BUCKET),
        (404, "ContainerNotFound", Unavailable, failure::NO_BUCKET),
        (403, "AccessDenied", Denied, failure::PERMISSION_DENIED),
        (403, "SignatureDoesNotMatch", Denied, failure::CREDENTIALS_REFUSED),
        (416, "InvalidRange", Damaged, "the object ends before the range"),
        (500, "InternalError", Unavailable, "the request failed"),
        (503, "SlowDown", Throttled, failure::THROTTLED),
        (403, "RequestLimitExceeded", Throttled, failure::THROTTLED),
        (400, "KMS.ThrottlingException", Throttled, failure::THROTTLED),
        (400, "KMS.DisabledException", Denied, failure::KEY_UNUSABLE),
        (400, "KMS.NotFoundException", Denied, failure::KEY_UNUSABLE),
        (409, "BlobImmutableDueToPolicy", Denied, failure::LOCKED),
        (403, "QuotaExceeded", Full, failure::FULL),
        (403, "InvalidObjectState", Archived, failure::ARCHIVED),
    ];
    for scheme in ["s3", "gs", "az"] {
        let body =
            |code| format!("<Error><Code>{code}</Code><Signature>hunter9</Signature></Error>");
        let responses = cases.iter().map(|&(status, code, ..)| (status, body(code))).collect();
        let (store, server) = served(scheme, responses).await;
        for (status, code, kind, summary) in cases {
            let error = store.get("key", None).await.unwrap_err();
            assert_eq!(
                (error.kind, error.message),
                (kind, format!("{summary} (HTTP {status} {code})"))
            );
        }
        assert!(server.await.unwrap().iter().all(|request| request.starts_with("GET /b/p")));
        let error = store.get("key", None).await.unwrap_err().message;
        assert!(error.starts_with(failure::UNREACHABLE), "{error}");
        assert!(!format!("{error} {store:?}").contains("hunter"), "{error} {store:?}");
    }
}

#[test]
fn refused_deletion_in_an_azure_batch_is_a_lock() {
    let text = "Bulk delete request failed for key p/key: Conflict (code: 409)";
    let error = object_store::Error::Generic { store: "MicrosoftAzure", source: text.into() };
    let options = StoreOptions::default();
    assert_eq!(failure::classify(&error, &options).kind, StoreErrorKind::Denied);
}

#[tokio::test]
async fn listing_starts_after_a_key_even_if_the_store_does_not() {
    let page = |keys: &[&str], token: &str| {
        let rest = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
        let entries =
            keys.iter().map(|key| format!("<Contents><Key>p/{key}</Key>{rest}</Contents>"));
        let token = format!("<NextContinuationToken>{token}</NextContinuationToken>");
        (200, format!("<ListBucketResult>{}{token}</ListBucketResult>", String::from_iter(entries)))
    };
    let pages = vec![
        page(&["t/1", "t/2"], "second"),
        page(&["t/3", "t/4"], "third"),
        page(&["t/6", "t/5"], "unordered"),
    ];
    // Ten ever shorter pages start with a key that the client refuses.
    let pages = [pages, vec![page(&["u//1"], "next"); 10], vec![page(&["u/2"], "")]].concat();
    let (store, server) = served("s3", pages).await;
    let expected = Listing::new(vec!["t/4".to_owned()], true);
    assert_eq!(store.list("t/", Some("t/3")).await.unwrap(), expected);
    assert!(store.list("t/", Some("t/4")).await.unwrap_err().message.contains("ascending"));
    assert_eq!(store.list("u/", None).await.unwrap().keys, ["u/2"]);
    let requests = server.await.unwrap();
    assert!(requests[13].contains("start-after=p%2Fu%2F%2F1"), "{requests:?}");
    assert!(requests[0].contains("prefix=p%2Ft%2F&start-after=p%2Ft%2F3"), "{requests:?}");
    assert!(requests[1].contains("continuation-token=second"), "{requests:?}");
}

#[tokio::test]
async fn upload_reports_progress_while_the_server_reads() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = format!(
        "{S3_KEYS} endpoint=http://{} allow_http=true disable_system_certificates=true unsigned_payload=true",
        listener.local_addr().unwrap()
    );
    let progress = tiering::Progress::default();
    let store = open_with("s3://b/p", &options).unwrap().reporting_to(&progress).unwrap();
    tokio::spawn(async move { store.put("key", vec![Bytes::from(vec![0; 1 << 20]); 256]).await });
    let (mut stream, mut buffer) = (listener.accept().await.unwrap().0, vec![0; 1 << 20]);
    for _ in 0..200 {
        stream.read_exact(&mut buffer).await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        if progress.take() {
            return;
        }
    }
    panic!("the upload reports no progress");
}
