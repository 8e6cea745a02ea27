#!/bin/bash
# Runs Java's keytool if an image has added it, and otherwise names the alternatives.
while read -r program; do
    [[ $program -ef $0 ]] || exec "$program" "$@" <&3
done 3<&0 < <(type -a -P keytool)

echo "error: this image has no JVM, and so no keytool. Run this step in Kafka's image or in eclipse-temurin:" \
    "Ottla reads the JKS and PKCS12 stores that it writes. Or create PEM files here with openssl." >&2
exit 127
