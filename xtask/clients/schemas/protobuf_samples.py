"""Protobuf values, whose classes are built from descriptors. Protobuf's own JSON is the oracle."""

from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from google.protobuf import any_pb2, json_format, message_factory, struct_pb2, timestamp_pb2
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
)
from google.protobuf.descriptor_pool import DescriptorPool
from google.type import money_pb2
from samples import ID_IN_HEADER, TEXT, Sample, Topic

BUILT_IN = [it.DESCRIPTOR for it in [any_pb2, struct_pb2, timestamp_pb2, money_pb2, decimal_pb2]]

# The first version of the values' subject, as text. It does not spell out the map's entry type, so
# Python's indexes for Order.Line differ from Java's.
VERSION_1_TEXT = """
syntax = "proto3";
package shop;
import "shop/customer.proto";

message Order {
  int64 order_id = 1;
  Customer customer = 2;
  map<string, sint32> stock = 3;
  repeated Line lines = 4;

  message Line {
    string name = 1;
    uint32 count = 2;
  }
}
"""


def message(name: str, *fields: str, **more: Any) -> DescriptorProto:
    """A field is `[repeated] TYPE NAME`, with its position as its number."""
    result = DescriptorProto(name=name, **more)
    for number, field in enumerate(fields, 1):
        *label, kind, field_name = field.split()
        added = result.field.add(name=field_name, number=number)
        added.label = added.LABEL_REPEATED if label else added.LABEL_OPTIONAL
        if kind.startswith("."):
            added.type_name = kind
        else:
            added.type = FieldDescriptorProto.Type.Value(f"TYPE_{kind.upper()}")
    return result


def pool_with(imports: list[str], *messages: DescriptorProto) -> DescriptorPool:
    """These messages in one file, with all the files that it may import."""
    pool = DescriptorPool()
    for file in BUILT_IN:
        pool.AddSerializedFile(file.serialized_pb)
    customer = message("Customer", "int32 level", ".shop.Address address")
    for name, needs, types in [
        ("address", [], [message("Address", "string city")]),
        ("customer", ["shop/address.proto"], [customer]),
        ("order", imports, messages),
    ]:
        file = FileDescriptorProto(name=f"shop/{name}.proto", package="shop", syntax="proto3")
        file.dependency.extend(needs)
        file.message_type.extend(types)
        pool.Add(file)
    return pool


def protobuf(client: SchemaRegistryClient) -> Topic:
    def sample(pool: DescriptorPool, name: str, fields: Any, version: int, **more: Any) -> Sample:
        kind = message_factory.GetMessageClass(pool.FindMessageTypeByName(f"shop.{name}"))
        data = json_format.ParseDict(fields, kind(), descriptor_pool=pool)
        document = json_format.MessageToDict(
            data,
            always_print_fields_with_no_presence=True,
            preserving_proto_field_name=True,
            descriptor_pool=pool,
        )
        serializer = ProtobufSerializer(kind, client, **more)
        deserializer = ProtobufDeserializer(kind, schema_registry_client=client)
        return Sample(serializer, deserializer, data, document, version, name)

    nested = [
        message("StockEntry", "string key", "sint32 value", options={"map_entry": True}),
        message("Line", "string name", "uint32 count"),
    ]
    first = ["int64 order_id", ".shop.Customer customer"]
    first += ["repeated .shop.Order.StockEntry stock", "repeated .shop.Order.Line lines"]
    added = ["bytes photo", "repeated double weights", "fixed64 hash", ".shop.Order.State state"]
    added += [".google.protobuf.Timestamp paid_at", ".google.protobuf.Any detail"]
    added += [".google.protobuf.Struct extra", ".google.type.Money price"]
    added += [".confluent.type.Decimal tax"]
    state = {
        "name": "State",
        "value": [{"name": "NEW", "number": 0}, {"name": "PAID", "number": 1}],
    }
    imports = ["shop/customer.proto"]
    version_1 = pool_with(imports, message("Order", *first, nested_type=nested))
    version_2 = pool_with(
        imports + [file.name for file in BUILT_IN],
        message("Order", *first, *added, nested_type=nested, enum_type=[state]),
        message("Refund", "bool is_full", nested_type=[message("Reason", "string text")]),
    )
    old = {"order_id": -(2**63), "stock": {"b": -1, "a": 0}, "lines": [{"name": TEXT}, {}]}
    new = old | {
        "customer": {"level": 3, "address": {"city": TEXT}},
        "photo": "AP8=",
        "weights": [0.1, -1e300, "Infinity"],
        "hash": 2**64 - 1,
        "state": "PAID",
        "paid_at": "1969-12-31T23:59:59.250Z",
        "detail": {"@type": "type.googleapis.com/shop.Address", "city": "Oslo"},
        "extra": {"a": [None, True, 1.5, {"b": TEXT}]},
        "price": {"currency_code": "EUR", "units": 12},
        "tax": {"value": "vg==", "scale": 3},
    }
    values = [
        sample(version_1, "Order", old, 1),
        sample(version_2, "Order", new, 2),
        sample(version_2, "Order.Line", {"count": 2}, 2),
        sample(version_2, "Refund.Reason", {"text": TEXT}, 2, conf=ID_IN_HEADER),
        sample(version_1, "Order.Line", {"name": TEXT}, 1),
    ]
    keys = pool_with([], message("Unused"), message("Key", "string region", "sint64 id"))
    return Topic("protobuf", sample(keys, "Key", {"region": TEXT, "id": -5}, 1), values)
