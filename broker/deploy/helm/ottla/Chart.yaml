apiVersion: v2
name: ottla
description: A Kafka-compatible replicated log broker
type: application
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.25.0-0"
keywords: [kafka, log, streaming]
