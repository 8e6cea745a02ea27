"""The part of Confluent's registry API that serializers use, with TLS and a login, on loopback."""

import base64
import json
import ssl
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

LOGIN = "reader:registry-password"

Json = dict[str, Any]


class MockRegistry(ThreadingHTTPServer):
    def __init__(self, certificate: str, key: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.schemas: list[Json] = []
        """The registered bodies. An id is an index plus one."""
        self.subjects: dict[str, list[int]] = {}
        """The id of each version."""
        self.texts: dict[int, str] = {}
        """Protobuf schemas that are served as .proto text, unless a request names a format."""
        self.served_texts = 0
        self.paths: list[str] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def register(self, subject: str, body: Json) -> int:
        if body not in self.schemas:
            self.schemas.append(body)
        schema_id = self.schemas.index(body) + 1
        if schema_id not in self.subjects.setdefault(subject, []):
            self.subjects[subject].append(schema_id)
        return schema_id

    def respond(self, method: str, path: list[str], body: Json, is_serialized: bool) -> Json:
        """Raises LookupError or ValueError for anything that does not exist."""
        subject = None
        match method, *path:
            case "POST", "subjects", subject, "versions":
                schema_id = self.register(subject, body)
            case "POST", "subjects", subject:
                schema_id = self.schemas.index(body) + 1
            case "GET", "subjects", subject, "versions", version:
                schema_id = self.subjects[subject][-1 if version == "latest" else int(version) - 1]
            case "GET", "schemas", "ids", number:
                schema_id = int(number)
            case "GET", "schemas", "guids", guid:
                schema_id = uuid.UUID(guid).int
            case _:
                raise LookupError
        schema = {key: it for key, it in self.schemas[schema_id - 1].items() if it != "AVRO"}
        schema |= {"id": schema_id, "guid": str(uuid.UUID(int=schema_id))}
        if subject:
            schema |= {"subject": subject, "version": self.subjects[subject].index(schema_id) + 1}
        if schema_id in self.texts and not is_serialized:
            schema["schema"] = self.texts[schema_id]
            self.served_texts += 1
        return schema


class Handler(BaseHTTPRequestHandler):
    server: MockRegistry
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.server.paths.append(self.path)
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        if self.headers["Authorization"] != f"Basic {base64.b64encode(LOGIN.encode()).decode()}":
            return self.send(401, {"error_code": 401, "message": "Unauthorized"})
        url = urlsplit(self.path)
        path = [unquote(part) for part in url.path.split("/")[1:]]
        is_serialized = parse_qs(url.query).get("format") == ["serialized"]
        try:
            return self.send(200, self.server.respond(self.command, path, body, is_serialized))
        except (LookupError, ValueError):
            code, noun = (40403, "Schema") if path[0] == "schemas" else (40401, "Subject")
            return self.send(404, {"error_code": code, "message": f"{noun} not found"})

    def do_POST(self) -> None:
        self.do_GET()

    def send(self, status: int, document: Json) -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/vnd.schemaregistry.v1+json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass
