#!/bin/bash
# Writes chains.tsv: certificate chains, and whether the JDK accepts each. Needs OpenSSL 3.0 or 3.1, since
# later versions write no X.509 v1, and a JDK. A row has a name, the host for a server's chain or `-` for
# a client's, the JDK's verdict, the trusted certificates and the presented ones.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
ca=$'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n'
leaf=$'basicConstraints=CA:FALSE\n'

# issue NAME ISSUER EXTENSIONS [SUBJECT]; an issuer of `-` is the certificate itself.
issue() {
    openssl req -newkey ${key:-ec -pkeyopt ec_paramgen_curve:P-256} -nodes -keyout "$1.key" \
        -subj "${4:-/CN=$1}" -out request 2> log
    local signer=(-CA "$2.crt" -CAkey "$2.key")
    [ "$2" = - ] && signer=(-signkey "$1.key")
    echo "$3" > extensions
    openssl x509 -req -in request "${signer[@]}" -days "${days:-36500}" "-${digest:-sha256}" \
        ${3:+-extfile extensions} -out "$1.crt" 2> log
}

encoded() {
    for name in $1; do openssl x509 -in "$name.crt" -outform DER | base64 -w0; echo; done | paste -sd' '
}

# row NAME HOST TRUSTED PRESENTED
row() { printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$(encoded "$3")" "$(encoded "$4")" >> rows; }

# direct NAME HOST EXTENSIONS [SUBJECT]: a certificate from the root.
direct() { issue peer root "$3" "${4:-}"; row "$1" "$2" root peer; }

# below NAME HOST CA-EXTENSIONS EXTENSIONS [SUBJECT]: one from an intermediate CA.
below() { issue team root "$3"; issue peer team "$4" "${5:-}"; row "$1" "$2" root 'peer team'; }

issue root - "$ca"
direct sound - "$leaf"
direct v1-client - ''
direct v1-server localhost '' /CN=localhost
direct v1-with-the-name-of-its-ca - '' /CN=root
direct ca-as-peer - 'basicConstraints=CA:TRUE'
direct no-digital-signature - 'keyUsage=critical,keyAgreement'
direct server-without-digital-signature peer 'keyUsage=keyEncipherment'
direct any-extended-key-usage - 'extendedKeyUsage=anyExtendedKeyUsage'
direct server-only - 'extendedKeyUsage=serverAuth'
direct netscape-server-only - 'nsCertType=server'
direct unknown-critical-extension - '1.2.3.4=critical,ASN1:NULL'
direct critical-policies - 'certificatePolicies=critical,1.2.3.4'
days=-1 direct expired - "$leaf"
digest=sha1 direct sha1 - "$leaf"
key=rsa:1024 direct short-key - "$leaf"
direct short-wildcard kafka-0.kafka-headless 'subjectAltName=DNS:*.kafka-headless'
direct partial-wildcard kafka-0.prod.svc 'subjectAltName=DNS:kafka-*.*.svc'
direct bare-wildcard localhost 'subjectAltName=DNS:*'
direct common-name-beside-dns-name peer 'subjectAltName=DNS:other'
direct common-name-beside-address peer 'subjectAltName=IP:10.0.0.1'
direct address-in-common-name 10.0.0.1 "$leaf" /CN=10.0.0.1

below issuer-without-key-cert-sign - $'basicConstraints=critical,CA:TRUE\nkeyUsage=digitalSignature' "$leaf"
below issuer-that-is-no-ca - "$leaf" "$leaf"
below v1-intermediate - '' "$leaf"
below issuer-for-servers-only - "${ca}extendedKeyUsage=serverAuth" "$leaf"
below issuer-with-unknown-critical-extension - "${ca}1.2.3.4=critical,ASN1:NULL" "$leaf"
dns="${ca}nameConstraints=critical,permitted;DNS:team.example"
below dns-name-inside a.team.example "$dns" 'subjectAltName=DNS:a.team.example'
below dns-name-outside - "$dns" 'subjectAltName=DNS:a.prod.example'
below common-name-inside - "$dns" "$leaf" /CN=a.team.example
below common-name-outside - "$dns" "$leaf" /CN=a.prod.example
below common-name-of-one-label-outside - "$dns" "$leaf" /CN=admin
below common-name-that-is-no-host - "$dns" "$leaf" '/CN=Order Service'
below wildcard-over-excluded-host db.example "${ca}nameConstraints=critical,excluded;DNS:db.example" 'subjectAltName=DNS:d*.example'
network="${ca}nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0"
below address-inside 10.0.0.1 "$network" 'subjectAltName=IP:10.0.0.1'
below address-outside - "$network" 'subjectAltName=IP:11.0.0.1'
below address-in-common-name-outside - "$network" "$leaf" /CN=11.0.0.1
directory="${ca}"$'nameConstraints=critical,permitted;dirName:name\n[name]\nO=Corp'
below directory-name-inside - "$directory" "$leaf" /O=Corp/CN=shop
below directory-name-outside - "$directory" "$leaf" /O=Other/CN=shop
uri="${ca}nameConstraints=critical,permitted;URI:corp.example"
below uri-inside - "$uri" 'subjectAltName=URI:spiffe://corp.example/shop'
below uri-outside - "$uri" 'subjectAltName=URI:spiffe://other.example/shop'
email="${ca}nameConstraints=critical,permitted;email:corp.example"
below email-inside - "$email" 'subjectAltName=email:shop@corp.example'
below email-outside - "$email" 'subjectAltName=email:shop@other.example'
below inhibited-any-policy - "${ca}inhibitAnyPolicy=critical,0" "$leaf"
policy="${ca}"$'certificatePolicies=1.2.3.4\npolicyConstraints=critical,requireExplicitPolicy:0'
below required-policy-present - "$policy" 'certificatePolicies=1.2.3.4'
below required-policy-missing - "$policy" "$leaf"

issue upper root 'basicConstraints=critical,CA:TRUE,pathlen:0'
issue lower upper "$ca"
issue peer lower "$leaf"
row path-too-long - root 'peer lower upper'
row trusted-intermediate - lower peer
days=-1 issue team root "$ca"
issue peer team "$leaf"
row expired-intermediate - root 'peer team'
row expired-trusted-ca - team peer
issue team - "$dns"
issue peer team 'subjectAltName=DNS:a.prod.example'
row outside-the-constraints-of-a-trusted-ca - team peer
issue peer team 'subjectAltName=DNS:a.prod.example' /CN=team
row outside-with-the-name-of-its-ca - team peer
issue renewed - "$ca" /CN=root
issue peer renewed ''
row second-ca-of-one-name - 'root renewed' peer
row other-ca-of-that-name - root peer
issue old - ''
issue peer old ''
row v1-root - old peer
row trusted-as-itself - peer peer
issue forged peer ''
row signed-by-a-trusted-v1-peer - peer forged
key=rsa:1024 issue weak - "$ca"
issue peer weak "$leaf"
row short-key-of-a-trusted-ca - weak peer

java --add-exports java.base/sun.security.util=ALL-UNNAMED "$out/JavaVerdicts.java" < rows > "$out/chains.tsv"
