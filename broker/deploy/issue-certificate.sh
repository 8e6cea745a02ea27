#!/bin/sh
# Issues a certificate for the principal User:CN=NAME, and writes it with its key to FILE, as a PEM
# key store. A node needs every HOST or address at which it is reached; a client needs none.
#
# The authority is ca.crt and ca.key in the directory of FILE, and is created by the first call.
# ca.key can issue a super user's certificate: keep it off the nodes. See docs/secure/setup.md.
set -eu

DAYS=${DAYS:-365}
AUTHORITY_DAYS=3650

fail() {
    echo "$0: $1" >&2
    exit 2
}

# Runs openssl, whose progress messages matter only after a failure.
quietly() {
    openssl "$@" 2>"$work/errors" || {
        cat "$work/errors" >&2
        exit 1
    }
}

request() {
    quietly req -config "$work/config" -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"
}

[ $# -ge 2 ] || fail "usage: issue-certificate.sh FILE NAME [HOST..]"
file=$1 name=$2
shift 2
case $name in
'' | *[!A-Za-z0-9._@-]*) fail "NAME may have only letters, digits and . _ @ -" ;;
esac

usage=clientAuth names=
for host; do
    case $host in
    '' | *[!A-Za-z0-9.:*_-]*) fail "$host is not a host name or an address" ;;
    *:*) kind=IP ;;
    *[!0-9.]*) kind=DNS ;;
    *) kind=IP ;;
    esac
    # Nodes are also each other's clients.
    usage=serverAuth,clientAuth names=${names:+$names,}$kind:$host
done

umask 077
directory=$(dirname -- "$file")
mkdir -p -- "$directory"
work=$(mktemp -d "$directory/.issue.XXXXXX")
trap 'rm -rf -- "$work"' EXIT

cat >"$work/config" <<END
[req]
distinguished_name = subject
[subject]
[authority]
basicConstraints = critical,CA:true,pathlen:0
keyUsage = critical,keyCertSign,cRLSign
subjectKeyIdentifier = hash
[issued]
basicConstraints = critical,CA:false
keyUsage = critical,digitalSignature
extendedKeyUsage = $usage
authorityKeyIdentifier = keyid
${names:+subjectAltName = $names}
END

if [ ! -e "$directory/ca.crt" ] && [ ! -e "$directory/ca.key" ]; then
    request -x509 -extensions authority -days "$AUTHORITY_DAYS" -subj "/CN=Ottla authority" \
        -keyout "$directory/ca.key" -out "$directory/ca.crt"
    chmod 644 "$directory/ca.crt"
    echo "$directory/ca.crt: a new certificate authority, which nodes and clients must trust" >&2
fi
if [ ! -r "$directory/ca.crt" ] || [ ! -r "$directory/ca.key" ]; then
    fail "cannot read both ca.crt and ca.key in $directory"
fi

request -subj "/CN=$name" -keyout "$work/store" -out "$work/request"
quietly x509 -req -in "$work/request" -CA "$directory/ca.crt" -CAkey "$directory/ca.key" \
    -set_serial "0x$(openssl rand -hex 16)" -days "$DAYS" -extfile "$work/config" \
    -extensions issued >>"$work/store"
# A renewed FILE keeps its owner and its mode, so that its node can still read it.
if [ -f "$file" ]; then
    cp -p -- "$file" "$work/renewed"
    if [ -w "$work/renewed" ]; then restore=u+w; else restore=u-w; fi
    chmod u+w "$work/renewed"
    cat "$work/store" >"$work/renewed"
    chmod "$restore" "$work/renewed"
    mv -- "$work/renewed" "$work/store"
fi
# A node that reloads FILE must never read half of it.
mv -- "$work/store" "$file"
echo "$file: User:CN=$name, valid for $DAYS days"
