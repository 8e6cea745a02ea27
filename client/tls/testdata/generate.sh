#!/bin/bash
# Writes the test stores into this directory, with keytool and OpenSSL 3. The keys protect nothing.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
days=36500
ec=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
names='subjectAltName=DNS:localhost,IP:127.0.0.1'
store=(-storepass store-secret -noprompt)

# sign REQUEST ISSUER EXTENSIONS [OPTION..]
sign() {
    echo "$3" > extensions
    openssl x509 -req -in "$1.csr" -CA "$2.crt" -CAkey "$2.key" -days $days -out "$1.crt" \
        ${3:+-extfile extensions} "${@:4}"
}

# issue NAME SUBJECT ISSUER EXTENSIONS [OPTION..]
issue() {
    openssl req "${ec[@]}" -keyout "$1.key" -utf8 -multivalue-rdn -subj "$2" -out "$1.csr"
    sign "$1" "${@:3}"
    cat "$1.key" "$1.crt" > "$1.pem"
}

openssl req -x509 "${ec[@]}" -keyout ca.key -subj /CN=test-ca -days $days -out ca.crt
issue intermediate /CN=test-intermediate ca basicConstraints=critical,CA:TRUE
issue node /O=Example/CN=node intermediate "$names"
cat ca.crt intermediate.crt > issuers.crt
cp ca.crt "$out/ca.pem"

# Key stores of openssl. The PEM files have their certificates in the wrong order.
cat issuers.crt node.pem > "$out/pkcs8.pem"
for scheme in 'aes -v2 aes-256-cbc' '3des -v1 PBE-SHA1-3DES' 'pbes2-3des -v2 des3'; do
    read -r name option algorithm <<< "$scheme"
    openssl pkcs8 -topk8 -in node.key "$option" "$algorithm" -passout pass:key-secret |
        cat - issuers.crt node.crt > "$out/encrypted-$name.pem"
done
openssl pkcs8 -topk8 -in node.key -scrypt -passout pass:key-secret | cat - node.crt > "$out/scrypt.pem"
openssl ec -in node.key | cat - node.crt intermediate.crt > "$out/sec1.pem"
openssl ec -in node.key -aes128 -passout pass:key-secret | cat - node.crt > "$out/dek-info.pem"
export=(pkcs12 -export -passout pass:store-secret)
openssl "${export[@]}" -inkey node.key -in node.crt -certfile issuers.crt -out "$out/openssl.p12"
openssl "${export[@]}" -legacy -inkey node.key -in node.crt -certfile issuers.crt -out "$out/legacy.p12"
openssl "${export[@]}" -nokeys -in ca.crt -out "$out/openssl-trust.p12"

# Key stores of keytool, by the steps of Kafka's documentation.
keytool -genkeypair -keystore keytool.jks -storetype JKS "${store[@]}" -keypass key-secret \
    -alias node -keyalg RSA -keysize 2048 -dname 'CN=node, O=Example' -validity $days
keytool -certreq -keystore keytool.jks "${store[@]}" -keypass key-secret -alias node -file rsa.csr
sign rsa ca "$names"
keytool -importcert -keystore keytool.jks "${store[@]}" -alias ca -file ca.crt
keytool -importcert -keystore keytool.jks "${store[@]}" -keypass key-secret -alias node -file rsa.crt
keytool -importkeystore -srckeystore keytool.jks -srcstorepass store-secret -srcalias node \
    -srckeypass key-secret -destkeystore keytool.p12 -deststorepass store-secret -destkeypass store-secret
keytool -importcert -keystore keytool-trust.jks -storetype JKS "${store[@]}" -alias ca -file ca.crt
keytool -importcert -keystore keytool-trust.p12 -storetype PKCS12 "${store[@]}" -alias ca -file ca.crt
keytool -genkeypair -keystore dsa.jks -storetype JKS "${store[@]}" -keypass store-secret \
    -keyalg DSA -dname CN=node -validity $days
cp keytool*.jks keytool*.p12 dsa.jks "$out"

# Unusual certificates that Java accepts. Only OpenSSL before 3.2 writes v1 like this.
issue v1 /CN=localhost ca ''
issue cn-only /CN=localhost ca basicConstraints=CA:FALSE
issue sha1 /CN=localhost ca "$names" -sha1
issue server-only /CN=localhost ca "$names"$'\nextendedKeyUsage=serverAuth'
openssl req -x509 "${ec[@]}" -keyout own-ca.key -subj /CN=localhost -addext "$names" -days $days -out own-ca.crt
cat own-ca.key own-ca.crt > own-ca.pem
openssl req -newkey rsa:1024 -nodes -keyout short-key.key -subj /CN=localhost -out short-key.csr
sign short-key ca "$names"
cp short-key.crt "$out/short-key.pem"
issue server-ca /CN=server-ca ca $'basicConstraints=critical,CA:TRUE\nextendedKeyUsage=serverAuth'
issue below-server-ca /CN=localhost server-ca "$names"
cat below-server-ca.pem server-ca.crt > "$out/below-server-ca.pem"

# A self-signed certificate that is no CA, and one that its key has signed nevertheless.
openssl req -x509 "${ec[@]}" -keyout self-signed.key -subj /CN=alice -days $days \
    -addext basicConstraints=critical,CA:FALSE -out self-signed.crt
cat self-signed.key self-signed.crt > self-signed.pem
issue signed-by-peer /CN=admin self-signed basicConstraints=CA:FALSE

issue subject '/DC=com/DC=example/C=DE/ST=Süd/L=#1/street=a;b/O=Example, "Inc."/OU=a+UID=7/serialNumber=42/CN= x=\+<y>\\ /emailAddress=a@example.com' \
    ca basicConstraints=CA:FALSE
cp {v1,cn-only,sha1,server-only,own-ca,self-signed,signed-by-peer,subject}.pem "$out"

# Key stores with one certificate for servers and another for clients, in both orders.
openssl req -x509 "${ec[@]}" -keyout two.key -subj /CN=two-purposes-ca -days $days -out two.crt
cp two.crt "$out/two-purposes-ca.pem"
for side in server client; do
    issue $side /CN=$side two "$names"$'\n'"extendedKeyUsage=${side}Auth"
    openssl pkcs12 -export -passout pass:store-secret -inkey $side.key -in $side.crt -name $side -out $side.p12
done
for order in 'server client' 'client server'; do
    read -r first second <<< "$order"
    cp "$first.p12" "$out/$first-first.p12"
    keytool -importkeystore -srckeystore "$second.p12" -srcstorepass store-secret \
        -destkeystore "$out/$first-first.p12" -deststorepass store-secret
done
