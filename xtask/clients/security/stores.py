"""Keys, certificates and stores as Kafka's guides create them, with keytool and openssl.

As a program, it creates those of the three nodes in the directory that its argument names.
"""

import base64
import json
import subprocess
import sys
import time
from pathlib import Path

STORE_PASSWORD = "store-password"
KEY_PASSWORD = "key-password"
ISSUER = "https://login.example.com"
AUDIENCE = "ottla"

EC_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256"
EXTENSIONS = "subjectAltName=DNS:localhost,IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth\n"


class Stores:
    """One certificate authority and one issuer of tokens, with their files in `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def create_certificate_authority(self) -> None:
        """Writes ca.key and ca.crt, and needs no JDK."""
        self.directory.mkdir()
        (self.directory / "extensions").write_text(EXTENSIONS)
        # Python 3.13 refuses an authority without a key usage.
        subject = "-subj /CN=ca -addext keyUsage=keyCertSign"
        self.run(f"openssl req -x509 {EC_KEY} -nodes {subject} -keyout ca.key -out ca.crt")

    def create_authorities(self) -> None:
        self.create_certificate_authority()
        for store, kind in [("trust.jks", "JKS"), ("trust.p12", "PKCS12")]:
            self.keytool(f"-importcert -alias ca -file ca.crt -storetype {kind}", store)
        self.run("openssl genrsa -out issuer.key 2048")
        modulus = self.run("openssl rsa -in issuer.key -noout -modulus").decode().split("=")[1]
        key = {"kty": "RSA", "kid": "first", "use": "sig", "alg": "RS256", "e": "AQAB"}
        key["n"] = base64url(bytes.fromhex(modulus))
        (self.directory / "jwks.json").write_text(json.dumps({"keys": [key]}))

    def __getitem__(self, file: str) -> str:
        return str(self.directory / file)

    def run(self, line: str, stdin: bytes = b"") -> bytes:
        done = subprocess.run(
            line.split(), input=stdin, cwd=self.directory, capture_output=True, check=False
        )
        assert done.returncode == 0, done
        return done.stdout

    def keytool(self, line: str, store: str) -> None:
        options = f"-J-XX:TieredStopAtLevel=1 -noprompt -storepass {STORE_PASSWORD}"
        self.run(f"keytool {line} -keystore {store} {options}")

    def sign(self, name: str) -> None:
        authority = "-CA ca.crt -CAkey ca.key -CAcreateserial -extfile extensions"
        self.run(f"openssl x509 -req -in {name}.csr {authority} -out {name}.crt")

    def with_openssl(self, common_name: str, name: str = "") -> None:
        """Writes NAME.key, NAME.crt, the PEM store NAME.pem and the PKCS12 store NAME.p12."""
        subject, name = f"-subj /O=Example/CN={common_name}", name or common_name
        self.run(f"openssl req {EC_KEY} -nodes {subject} -keyout {name}.key -out {name}.csr")
        self.sign(name)
        key = self.run(f"openssl pkcs8 -topk8 -in {name}.key -passout pass:{KEY_PASSWORD}")
        Path(self[f"{name}.pem"]).write_bytes(key + Path(self[f"{name}.crt"]).read_bytes())
        files = f"-in {name}.crt -inkey {name}.key -certfile ca.crt -out {name}.p12"
        self.run(f"openssl pkcs12 -export {files} -passout pass:{STORE_PASSWORD}")

    def with_keytool(self, name: str, store: str, kind: str, key_password: str) -> None:
        """Writes a store with an RSA key and its certificate chain."""
        entry = f"-alias {name} -keypass {key_password} -storetype {kind}"
        self.keytool(f"-genkeypair {entry} -keyalg RSA -dname CN={name},O=Example", store)
        self.keytool(f"-certreq {entry} -file {name}.csr", store)
        self.sign(name)
        self.keytool("-importcert -alias ca -file ca.crt", store)
        self.keytool(f"-importcert {entry} -file {name}.crt", store)

    def token(self, subject: str) -> str:
        """A JWT that is valid for an hour."""
        now = int(time.time())
        header = {"alg": "RS256", "typ": "JWT", "kid": "first"}
        claims = {"sub": subject, "iss": ISSUER, "aud": AUDIENCE, "iat": now, "exp": now + 3600}
        signed = ".".join(base64url(json.dumps(part).encode()) for part in [header, claims])
        signature = self.run("openssl dgst -sha256 -sign issuer.key", signed.encode())
        return f"{signed}.{base64url(signature)}"


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


if __name__ == "__main__":
    stores = Stores(Path(sys.argv[1]))
    stores.create_authorities()
    stores.with_keytool("node-1", "node-1.jks", "JKS", KEY_PASSWORD)
    stores.with_keytool("node-2", "node-2.p12", "PKCS12", STORE_PASSWORD)
    stores.with_openssl("node-3")
