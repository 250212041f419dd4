# SPDX-License-Identifier: Apache-2.0
"""Checks lines of [action, request, status, answer] against botocore's models. It calls nobody."""

import json
import sys
from urllib.parse import parse_qsl
from xml.etree import ElementTree

from botocore import parsers, serialize, session, validate


def parse_scalar(shape, text):
    assert text in (getattr(shape, "enum", None) or [text]), f"{text} is no {shape.name}"
    return json.loads(text) if shape.type_name in ("integer", "long", "boolean") else text


def parse_query(shape, form, prefix=""):
    """Returns the parameter of that shape below a prefix, or None."""
    if not any((key + ".").startswith(prefix) for key in form):
        return None
    if shape.type_name == "structure":
        name_of = serialize.EC2Serializer()._get_serialized_name
        members = {name: parse_query(member, form, f"{prefix}{name_of(member, name)}.") for name, member in shape.members.items()}
        return {name: value for name, value in members.items() if value is not None}
    if shape.type_name == "list":
        items = []
        while (item := parse_query(shape.member, form, f"{prefix}{len(items) + 1}.")) is not None:
            items.append(item)
        return items
    return parse_scalar(shape, form[prefix[:-1]])


def check_xml(shape, element):
    if shape.type_name not in ("structure", "list"):
        assert len(element) == 0, element.tag
        parse_scalar(shape, element.text)
        return
    members = shape.members.values() if shape.type_name == "structure" else [shape.member]
    by_tag = {member.serialization["name"]: member for member in members}
    for child in element:
        if (tag := child.tag.split("}")[1]) != "requestId":
            check_xml(by_tag[tag], child)


def check_ec2(operation, request, status, answer):
    form = dict(parse_qsl(request, keep_blank_values=True))
    parameters = parse_query(operation.input_shape, form)
    expected = serialize.create_serializer("ec2").serialize_to_request(parameters, operation)["body"]
    difference = {(key, str(value)) for key, value in expected.items()} ^ set(form.items())
    assert not difference, f"botocore sends another {operation.name}: {difference}"
    for name in (f["Name"] for f in parameters.get("Filters", [])):
        assert "<code>" + name.split(":")[0] in operation.input_shape.members["Filters"].documentation, name
    response = {"status_code": status, "headers": {}, "body": answer.encode()}
    parsed = parsers.create_parser("ec2").parse(response, operation.output_shape)
    if status == 200:
        check_xml(operation.output_shape, ElementTree.fromstring(answer))
    else:
        assert parsed["Error"]["Code"] and parsed["Error"]["Message"], answer


def check_pricing(operation, request, answer):
    validate.validate_parameters(request, operation.input_shape)
    validate.validate_parameters(answer, operation.output_shape)
    for f in request["Filters"]:
        parse_scalar(operation.input_shape.members["Filters"].member.members["Type"], f["Type"])


ec2, pricing = map(session.get_session().get_service_model, ("ec2", "pricing"))
for action, request, status, answer in map(json.loads, sys.stdin):
    if action in pricing.operation_names:
        check_pricing(pricing.operation_model(action), json.loads(request), json.loads(answer))
    else:
        check_ec2(ec2.operation_model(action), request, status, answer)
