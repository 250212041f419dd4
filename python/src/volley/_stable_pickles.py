# SPDX-License-Identifier: Apache-2.0
"""Takes out of the pickles of libraries what is no part of the value, such as addresses. The libraries load them as their own."""

from __future__ import annotations

import pickle
import sys
from typing import Any


def reduce_stably(value: Any) -> Any:
    """Return what `Pickler.reducer_override` does: NotImplemented for a value that is fine as it is."""
    torch, texts = sys.modules.get("torch"), sys.modules.get("sklearn.feature_extraction.text")
    if type(value) is getattr(torch, "Tensor", None):
        return _reduce_view(value)
    if isinstance(value, (getattr(torch, "TypedStorage", ()), getattr(torch, "UntypedStorage", ()))):
        return _reduce_storage(value)
    if isinstance(value, getattr(sys.modules.get("torch.nn"), "Module", ())):
        return _reduce_model(value)
    if isinstance(value, getattr(texts, "_VectorizerMixin", ())):
        return _reduce_vectorizer(value)
    return NotImplemented


def _reduce_storage(storage: Any) -> Any:
    """torch.save names a storage by its address, twice before the content."""
    load, (saved,) = storage.__reduce__()
    return load, (saved.replace(_to_pickled_digits(storage._cdata), _to_pickled_digits(0), 2),)


def _to_pickled_digits(number: int) -> bytes:
    digits = b"%d" % number
    return pickle.BINUNICODE + len(digits).to_bytes(4, "little") + digits


class _SortedSet:
    """Is pickled as a set. The order of a real set of texts differs in each run."""

    def __init__(self, members: set[str]) -> None:
        self._members = sorted(members)

    def __reduce__(self) -> Any:
        return set, (self._members,)


def _is_set_of_texts(value: object) -> bool:
    return type(value) is set and len(value) > 1 and all(type(member) is str for member in value)


def _reduce_model(model: Any) -> Any:
    """Models keep the names of some layers and buffers in sets."""
    if not any(map(_is_set_of_texts, vars(model).values())):
        return NotImplemented
    reduced = model.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
    if len(reduced) < 3 or type(reduced[2]) is not dict:
        return NotImplemented
    state = {name: _SortedSet(value) if _is_set_of_texts(value) else value for name, value in reduced[2].items()}
    return *reduced[:2], state, *reduced[3:]


def _reduce_vectorizer(vectorizer: Any) -> Any:
    """scikit-learn notes the address of the stop words that it has checked."""
    if getattr(vectorizer, "_stop_words_id", None) != id(vectorizer.stop_words):  # not fitted, or loaded from a file
        return NotImplemented
    make, arguments, state, *rest = vectorizer.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
    return make, arguments, {**state, "_stop_words_id": 0}, *rest


def _reduce_view(value: Any) -> Any:
    """Reduce a tensor that shows a part of its storage as a copy of that part. Pickled tensors never share a storage."""
    try:
        is_partial = value.numel() * value.element_size() < value.untyped_storage().nbytes()
    except (RuntimeError, AttributeError):  # sparse, or before PyTorch 2
        return NotImplemented
    if not is_partial:
        return NotImplemented
    copy = value.detach().clone().requires_grad_(value.requires_grad)
    vars(copy).update(vars(value))
    return copy.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
