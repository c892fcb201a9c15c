import pytest

from apis.meta import field_errors
from apis.meta.field_errors import ErrorType, FieldError


@pytest.mark.parametrize(
    ("error", "reason", "message"),
    [
        (field_errors.required("p"), "FieldValueRequired", "Required value"),
        (field_errors.required("p", "say it"), "FieldValueRequired", "Required value: say it"),
        (field_errors.invalid("p", "x", "bad"), "FieldValueInvalid", 'Invalid value: "x": bad'),
        (field_errors.invalid("p", 0, ""), "FieldValueInvalid", "Invalid value: 0"),
        (
            field_errors.not_supported("p", "x", ["a", "b"]),
            "FieldValueNotSupported",
            'Unsupported value: "x": supported values: "a", "b"',
        ),
        (field_errors.not_supported("p", 5, []), "FieldValueNotSupported", "Unsupported value: 5"),
        (field_errors.duplicate("p", "x"), "FieldValueDuplicate", 'Duplicate value: "x"'),
        (field_errors.forbidden("p", "no"), "FieldValueForbidden", "Forbidden: no"),
        (field_errors.not_found("p", "x"), "FieldValueNotFound", 'Not found: "x"'),
        (
            field_errors.object_not_found("p", "Secret", "x", "ns"),
            "FieldValueNotFound",
            'Not found: "x": there is no Secret of this name in namespace "ns"',
        ),
        (
            field_errors.object_not_found("p", "CloudProfile", "x"),
            "FieldValueNotFound",
            'Not found: "x": there is no CloudProfile of this name',
        ),
        (field_errors.too_long("p", 128), "FieldValueTooLong", "Too long: may not be more than 128 bytes"),
        (field_errors.too_long("p", 1), "FieldValueTooLong", "Too long: may not be more than 1 byte"),
        (field_errors.too_many("p", 5, 3), "FieldValueTooMany", "Too many: 5: must have at most 3 items"),
        (field_errors.too_many("p", 5, 1), "FieldValueTooMany", "Too many: 5: must have at most 1 item"),
        (
            field_errors.type_invalid("p", "array", "must be object"),
            "FieldValueTypeInvalid",
            'Invalid value: "array": must be object',
        ),
    ],
)
def test_every_error_has_the_message_of_apimachinery(error: FieldError, reason: str, message: str) -> None:
    assert (error.type, error.field, error.message) == (ErrorType(reason), "p", message)
    assert str(error) == f"p: {message}"


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        ("x", '"x"'),
        ('say "hi"\\', r'"say \"hi\"\\"'),
        ("\a\b\f\n\r\t\v", r'"\a\b\f\n\r\t\v"'),
        ("\x00\x7f", r'"\x00\x7f"'),
        ("äß€😀", '"äß€😀"'),
        ("\u00a0\u200b\U000e0001", r'"\u00a0\u200b\U000e0001"'),
        (None, '"null"'),
        (True, "true"),
        (False, "false"),
        (-3, "-3"),
        (0.5, "0.5"),
        (3.0, "3"),
        (123456.5, "123456.5"),
        (1000000.0, "1e+06"),
        (-1234567.25, "-1.23456725e+06"),
        (1.5e-05, "1.5e-05"),
        (0.0001, "0.0001"),
        (1e21, "1e+21"),
        (0.0, "0"),
        (["Some"], '["Some"]'),
        ({"b": 1, "a": [None]}, '{"a":[null],"b":1}'),
    ],
)
def test_values_are_shown_as_go_prints_them(value: object, shown: str) -> None:
    assert field_errors.show(value) == shown
