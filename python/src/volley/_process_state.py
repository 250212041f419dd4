# SPDX-License-Identifier: Apache-2.0
"""The settings of the interpreter and of common libraries that change what a function gives."""

from __future__ import annotations

import contextlib
import importlib
import sys
from collections.abc import Callable, Container
from typing import Any, NamedTuple

_DECIMAL_FIELDS = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
_LOCALE_CATEGORIES = ("LC_COLLATE", "LC_MONETARY", "LC_NUMERIC", "LC_TIME")


class _State(NamedTuple):
    """`read` and `write` get the module first."""

    default: object
    read: Callable[[Any], object]
    write: Callable[[Any, Any], object]


def _read_decimal(decimal: Any) -> object:
    context = decimal.getcontext()
    traps = sorted(signal.__name__ for signal, is_on in context.traps.items() if is_on)
    return [getattr(context, name) for name in _DECIMAL_FIELDS], traps


def _write_decimal(decimal: Any, state: Any) -> None:
    values, traps = state
    for context in decimal.getcontext(), decimal.DefaultContext:  # new threads begin with the second
        for name, value in zip(_DECIMAL_FIELDS, values, strict=True):
            setattr(context, name, value)
        for signal in context.traps:
            context.traps[signal] = signal.__name__ in traps


def _read_locale(locale: Any) -> object:
    return [locale.setlocale(getattr(locale, category)) for category in _LOCALE_CATEGORIES]


def _write_locale(locale: Any, names: Any) -> None:
    for category, name in zip(_LOCALE_CATEGORIES, names, strict=True):
        try:
            locale.setlocale(getattr(locale, category), name)
        except locale.Error:
            raise locale.Error(f"the script uses the locale {name}, which is not installed here") from None


def _with_functions(default: object, getter: str, setter: str) -> _State:
    return _State(default, lambda module: getattr(module, getter)(), lambda module, value: getattr(module, setter)(value))


# By module, and the name that a plan shows.
STATES: dict[tuple[Any, ...], _State] = {
    ("sys", "recursionlimit"): _with_functions(1000, "getrecursionlimit", "setrecursionlimit"),
    ("sys", "int_max_str_digits"): _with_functions(4300, "get_int_max_str_digits", "set_int_max_str_digits"),
    ("csv", "field_size_limit"): _with_functions(128 << 10, "field_size_limit", "field_size_limit"),
    ("decimal", "context"): _State(
        ([28, "ROUND_HALF_EVEN", -999999, 999999, 1, 0], ["DivisionByZero", "InvalidOperation", "Overflow"]), _read_decimal, _write_decimal
    ),
    ("locale", "setlocale"): _State(["C"] * len(_LOCALE_CATEGORIES), _read_locale, _write_locale),
    ("mpmath", "mp.prec"): _State(53, lambda mpmath: mpmath.mp.prec, lambda mpmath, bits: setattr(mpmath.mp, "prec", bits)),
    ("numpy", "seterr"): _State(
        {"divide": "warn", "over": "warn", "under": "ignore", "invalid": "warn"},
        lambda numpy: numpy.geterr(),
        lambda numpy, actions: numpy.seterr(**actions),
    ),
    ("torch", "default_dtype"): _State(
        "float32",
        lambda torch: str(torch.get_default_dtype()).removeprefix("torch."),
        lambda torch, name: torch.set_default_dtype(getattr(torch, name)),
    ),
    ("torch", "grad_enabled"): _with_functions(True, "is_grad_enabled", "set_grad_enabled"),
    ("torch", "float32_matmul_precision"): _with_functions("highest", "get_float32_matmul_precision", "set_float32_matmul_precision"),
}
# These only decide whether a call fails, so they do not count for reuse. Notebooks raise the first unasked.
LIMITS = (("sys", "recursionlimit"), ("sys", "int_max_str_digits"), ("csv", "field_size_limit"))


def find_changed_states(imported: Container[str]) -> dict[tuple[Any, ...], Any]:
    """Return those of the standard library, and of the libraries that a function has `imported`: its nodes may lack others."""
    changed = {}
    for place, state in STATES.items():
        name = place[0]
        if name in sys.modules and (name in imported or name in sys.stdlib_module_names):
            with contextlib.suppress(AttributeError, RuntimeError):  # this version has no such setting
                value = state.read(sys.modules[name])
                if value != state.default:
                    changed[place] = value
    return changed


def replace_state(place: tuple[Any, ...], new: object) -> object:
    """Return the old value."""
    module = importlib.import_module(place[0])
    old = STATES[place].read(module)
    STATES[place].write(module, new)
    return old
