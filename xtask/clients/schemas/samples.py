"""Avro and JSON Schema values, each with its serializer and the JSON that Ottla must show."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, time, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.serialization import SerializationContext

ID_IN_HEADER = {"schema.id.serializer": header_schema_id_serializer}
TEXT = 'Zoë <b>"東京"</b>\n\U0001f980'


@dataclass
class Sample:
    serializer: Callable[[Any, SerializationContext], bytes]
    deserializer: Callable[[bytes, SerializationContext], Any]
    data: Any
    document: Any
    version: int = 1
    """The version of the subject that the serializer registers."""
    message: str = ""
    """The name of a Protobuf message."""


@dataclass
class Topic:
    """The name is also that of the format. Only the second value has `customer.level` 3."""

    name: str
    key: Sample
    values: list[Sample]


def avro_record(name: str, **fields: object) -> dict[str, object]:
    listed = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "namespace": "shop", "fields": listed}


def logical(base: str, kind: str, **more: object) -> dict[str, object]:
    return {"type": base, "logicalType": kind, **more}


def avro(client: SchemaRegistryClient) -> Topic:
    def schema(definition: object, *references: str) -> Schema:
        listed = [SchemaReference(f"shop.{name}", f"avro/{name}", 1) for name in references]
        return Schema(json.dumps(definition), "AVRO", listed)

    def sample(of: Schema, data: Any, document: Any, version: int, **options: Any) -> Sample:
        serializer = AvroSerializer(client, of, **options)
        return Sample(serializer, AvroDeserializer(client), data, document, version)

    client.register_schema("avro/Address", schema(avro_record("Address", city="string")))
    customer = avro_record("Customer", level="int", address=["null", "shop.Address"])
    client.register_schema("avro/Customer", schema(customer, "Address"))

    first = {"id": "long", "customer": "shop.Customer"}
    added = {
        "note": ["null", "string"],
        "choices": {"type": "array", "items": ["null", "boolean", "long", "double", "string"]},
        "state": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
        "stock": {"type": "map", "values": "float"},
        "photo": "bytes",
        "price": logical("bytes", "decimal", precision=25, scale=2),
        "tax": logical("fixed", "decimal", name="Tax", size=4, precision=9, scale=3),
        "token": logical("string", "uuid"),
        "day": logical("int", "date"),
        "opens": logical("int", "time-millis"),
        "paid_at": ["null", logical("long", "timestamp-micros")],
    }
    old = {"id": -(2**63), "customer": {"level": 1, "address": None}}
    new = {"id": 2**53 + 1, "customer": {"level": 3, "address": {"city": TEXT}}, "note": TEXT}
    new |= {"choices": [None, True, 7, 0.1, "7"], "state": "PAID", "stock": {"a": 1.5, "": -2.0}}
    converted = {
        "photo": (b"\0\xff", "AP8="),
        "price": (Decimal("-12345678901234567890.05"), "-12345678901234567890.05"),
        "tax": (Decimal("0.190"), "0.190"),
        "token": (UUID(int=10), "00000000-0000-0000-0000-00000000000a"),
        "day": (date(1969, 12, 31), "1969-12-31"),
        "opens": (time(9, 30, 0, 5000), "09:30:00.005"),
        "paid_at": (datetime(2030, 1, 2, 3, 4, 5, 6, timezone.utc), "2030-01-02T03:04:05.000006Z"),
    }
    data, document = (new | {key: it[side] for key, it in converted.items()} for side in [0, 1])
    version_1 = schema(avro_record("Order", **first), "Customer")
    version_2 = schema(avro_record("Order", **first, **added), "Customer")
    values = [
        sample(version_1, old, old, 1),
        sample(version_2, data, document, 2),
        sample(version_1, old, old, 1, conf=ID_IN_HEADER),
    ]
    return Topic("avro", sample(schema({"type": "string"}), TEXT, TEXT, 1), values)


def json_schema(client: SchemaRegistryClient) -> Topic:
    def schema(properties: dict[str, object], *references: str) -> Schema:
        definition = {"$schema": "http://json-schema.org/draft-07/schema#", "type": "object"}
        definition |= {"properties": properties, "required": list(properties)}
        listed = [SchemaReference(name, name, 1) for name in references]
        return Schema(json.dumps(definition), "JSON", listed)

    def sample(of: Schema, data: Any, version: int, **options: Any) -> Sample:
        deserializer = JSONDeserializer(None, schema_registry_client=client)
        return Sample(JSONSerializer(of, client, **options), deserializer, data, data, version)

    client.register_schema("customer.json", schema({"level": {"type": "integer", "minimum": 0}}))
    first = {"id": {"type": "integer"}, "customer": {"$ref": "customer.json"}}
    version_1 = schema(first, "customer.json")
    version_2 = schema(first | {"notes": {"type": "array"}}, "customer.json")
    old = {"id": 2**64 + 1, "customer": {"level": 1}}
    values = [
        sample(version_1, old, 1),
        sample(version_2, {"id": 2, "customer": {"level": 3}, "notes": [TEXT, None, 0.1]}, 2),
        sample(version_1, old, 1, conf=ID_IN_HEADER),
    ]
    return Topic("json-schema", sample(schema({"id": {"type": "string"}}), {"id": TEXT}, 1), values)
