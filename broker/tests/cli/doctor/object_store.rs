//! `ottla doctor` with tiered storage, on a directory and on a mock of S3.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use super::{Report, free_address, listeners};

const KEY_ID: &str = "AKIDOFTHETEST";

fn report(url: &str, options: &[&str]) -> Report {
    let directory = tempfile::tempdir().unwrap();
    let mut settings = vec![
        listeners("127.0.0.1:0", &free_address()),
        "remote.log.storage.system.enable=true".to_owned(),
        format!("ottla.remote.storage.url={url}"),
    ];
    settings.extend(options.iter().map(|option| format!("ottla.remote.storage.option.{option}")));
    Report::of(directory.path(), &Vec::from_iter(settings.iter().map(String::as_str)))
}

fn s3_report(address: &str) -> Report {
    let options = [
        &format!("aws_endpoint=http://{address}"),
        &format!("aws_access_key_id={KEY_ID}"),
        "aws_secret_access_key=hunter2",
        "aws_allow_http=true",
        "disable_system_certificates=true",
    ];
    let report = report("s3://bucket/prefix", &options);
    let text = report.json.to_string();
    assert!(!text.contains(KEY_ID) && !text.contains("hunter2"), "{text}");
    report
}

/// A bucket with space for one object, which fails the requests that start with `refused`.
struct Mock {
    refused: &'static str,
    /// The HTTP status and S3's error code.
    refusal: (u16, &'static str),
    object: Option<(String, String)>,
}

impl Mock {
    /// Runs the command against the mock, and asserts that no object remains.
    fn report(refused: &'static str, refusal: (u16, &'static str)) -> Report {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = thread::spawn(move || {
            let mut mock = Self { refused, refusal, object: None };
            while mock.serve(&listener.accept().unwrap().0) {}
            mock.object
        });
        let report = s3_report(&address);
        drop(TcpStream::connect(&address).unwrap());
        assert_eq!(server.join().unwrap(), None);
        report
    }

    /// Responds to one request. False if the connection has none.
    fn serve(&mut self, mut stream: &TcpStream) -> bool {
        let mut reader = BufReader::new(stream);
        let lines = reader.by_ref().lines().map(Result::unwrap);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let Some(request) = head.first() else { return false };
        let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
        let mut body = String::new();
        let length = header("content-length: ").map_or(0, |length| length.parse().unwrap());
        reader.take(length).read_to_string(&mut body).unwrap();
        let (status, headers, body) = self.respond(request, header("range: bytes="), body);
        let head = format!("HTTP/1.1 {status} \r\nconnection: close\r\netag: 1\r\n{headers}");
        write!(stream, "{head}content-length: {}\r\n\r\n{body}", body.len()).unwrap();
        true
    }

    fn respond(
        &mut self,
        request: &str,
        range: Option<&str>,
        body: String,
    ) -> (u16, String, String) {
        let ok = |body: &str| (200, String::new(), body.to_owned());
        if request.starts_with(self.refused) {
            let (status, code) = self.refusal;
            let details = format!("<Code>{code}</Code><AWSAccessKeyId>{KEY_ID}</AWSAccessKeyId>");
            (status, String::new(), format!("<Error>{details}</Error>"))
        } else if let Some(rest) = request.strip_prefix("PUT /bucket/") {
            self.object = Some((rest.split(' ').next().unwrap().to_owned(), body));
            ok("")
        } else if request.starts_with("POST /bucket?delete") {
            self.object.take_if(|(key, _)| body.contains(key.as_str()));
            ok("<DeleteResult><Deleted><Key>key</Key></Deleted></DeleteResult>")
        } else if request.starts_with("GET /bucket?") {
            let rest = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
            let entry = |(key, _): &(_, _)| format!("<Contents><Key>{key}</Key>{rest}</Contents>");
            let entry = self.object.as_ref().map(entry).unwrap_or_default();
            ok(&format!("<ListBucketResult>{entry}</ListBucketResult>"))
        } else {
            let (_, content) = self.object.as_ref().unwrap();
            let Some(range) = range else { return ok(content) };
            let (first, last) = range.split_once('-').unwrap();
            let (first, last): (usize, usize) = (first.parse().unwrap(), last.parse().unwrap());
            let header = format!("content-range: bytes {range}/{}\r\n", content.len());
            (206, header, content[first..=last].to_owned())
        }
    }
}

#[test]
fn directory_is_probed_and_left_as_it_was() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let existing = report(&url, &[]);
    existing.assert("object-store", "ok", "written, read, listed and deleted");
    existing.assert("object-store", "warning", "every broker must see the same files");
    report(&format!("{url}/new"), &[]).assert("object-store", "ok", "does not exist yet");
    assert_eq!(fs::read_dir(bucket.path()).unwrap().count(), 0);
}

#[test]
fn missing_permission_is_named() {
    for (refused, permission) in [
        ("PUT ", "s3:PutObject"),
        ("GET /bucket/", "s3:GetObject"),
        ("GET /bucket?", "s3:ListBucket"),
        ("POST ", "s3:DeleteObject"),
    ] {
        let report = Mock::report(refused, (403, "AccessDenied"));
        report.assert("object-store", "failure", permission);
        let findings = report.json["findings"].as_array().unwrap();
        let own = findings.iter().filter(|finding| finding["check"] == "object-store");
        assert_eq!((own.count(), report.exit_code), (1, 1), "{:#}", report.json);
    }
}

#[test]
fn missing_bucket_and_unreachable_endpoint_are_named() {
    let report = Mock::report("", (404, "NoSuchBucket"));
    report.assert("object-store", "failure", "the bucket does not exist");
    s3_report(&free_address()).assert("object-store", "failure", "the endpoint is unreachable");
}
