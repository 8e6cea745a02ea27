apiVersion: v2
name: ottla
description: A Kafka-compatible replicated log broker
type: application
version: 0.5.0-dev
appVersion: "0.5.0-dev"
kubeVersion: ">=1.25.0-0"
keywords: [kafka, log, streaming]
