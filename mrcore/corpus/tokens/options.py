"""Checks the options of ``tokenize`` against the tokenizer, and chooses the type of the ids and the end token."""

from __future__ import annotations

import os

import msgspec

from mrcore.base.shell import quote_option
from mrcore.corpus.planning import curated
from mrcore.corpus.steps import Mix, Shuffle, Tokenize, check_choice, count_of, field_of
from mrcore.corpus.tokens.layouts import DTYPES, LAYOUTS
from mrcore.errors import UsageError, shown
from mrcore.formats.text.token_counts import tokenizer_name
from mrcore.formats.text.token_ids import CONFIG, configured_token, vocabulary_of
from mrcore.plan.nodes import Curate

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.steps import Write
    from mrcore.formats.text.token_ids import Vocabulary
    from mrcore.plan.nodes import Node

SHARD_TOKENS = 1 << 30
_LIKELY_EOS = ("<|endoftext|>", "<|end_of_text|>", "</s>", "<eos>", "[SEP]")


def names_token_file(path: bytes) -> bool:
    """Whether an output is one file of ids, as in ``train.bin``."""
    return path.lower().endswith((b".bin", b".npy")) and not os.path.isdir(path)


def tokens_plan(
    documents: Node,
    output: Write,
    tokenizer: object,
    field: object,
    seed: int | None,
    to: str | None,
    dtype: object,
    around: tuple[object, object],
    shard_tokens: object,
    *,
    path: bytes,
) -> tuple[Node, Tokenize]:
    """Returns the input plan, shuffled if a seed is given, and the step for :meth:`mrcore.Dataset.write_tokens`.

    Args:
        output: the options common to all corpus outputs.
        around: the start token and the end token.
        path: the output's path or URL.

    Raises:
        UsageError: an option is wrong, or does not fit the tokenizer.
        InputError: the tokenizer cannot be loaded.
    """
    last = documents.step if isinstance(documents, Curate) else None
    if seed is not None and isinstance(last, Shuffle):
        raise UsageError(
            f"{last.name}() has shuffled the documents already: pass the seed to {last.name}(), and omit seed= here"
        )
    if seed is not None:
        documents = curated(documents, Shuffle(seed), None)
    if isinstance(last, Mix):
        tokenizer = tokenizer or last.tokenizer or None
        field = field or last.field
    bos, eos = around
    if tokenizer is None:
        raise UsageError("no tokenizer: name a tokenizer.json or a Hugging Face model with --tokenizer (tokenizer=)")
    if output.named_format and not to:
        problem = f"token ids cannot be written as {output.named_format}, which the output's name implies"
        raise UsageError(f"{problem}: name it *.npy or *.bin, or name a directory")
    to = to or ("npy" if output.single else "megatron")
    check_choice("to", to, tuple(LAYOUTS))
    if output.single and (to != "npy" or shard_tokens is not None or output.compression):
        if to != "npy":
            problem = f"the format {to} needs an index file next to its token file"
        else:
            problem = "a single file of token ids cannot be sharded or compressed"
        raise UsageError(f"{problem}: name a directory, or write a single file with --to npy (to='npy') alone")
    name = tokenizer_name(tokenizer)
    vocabulary = vocabulary_of(name)
    if eos is None or eos is True:
        eos = _configured(name, vocabulary, "eos")
    if bos is True:
        bos = _configured(name, vocabulary, "bos")
    # An .npy file is for OLMo, which is told the type. Nothing would tell nanoGPT that it reads halves of IDs.
    expects_uint16 = output.single and not path.lower().endswith(b".npy")
    if expects_uint16 and dtype is None and vocabulary.entries > DTYPES["uint16"].entries:
        raise UsageError(
            f"the tokenizer has IDs up to {vocabulary.entries - 1:,}, but a single file of tokens does not record "
            f"their type, and nanoGPT reads it as uint16: {shown(path)}: choose a tokenizer with at most 65,536 "
            "entries, or add --dtype uint32 (dtype='uint32') and read the file as that type"
        )
    output = msgspec.structs.replace(output, tokenizer=name, tokenizer_bytes=vocabulary.memory, compression="")
    return documents, Tokenize(
        **msgspec.structs.asdict(output),
        digest=vocabulary.digest,
        field=field_of("text" if field is None else field),
        to=to,
        dtype=_dtype(dtype, to, vocabulary.entries),
        bos=_token("bos", bos, name, vocabulary),
        eos=_token("eos", eos, name, vocabulary),
        shard_tokens=SHARD_TOKENS if shard_tokens is None else count_of("shard_tokens", shard_tokens),
    )


def _configured(name: str, vocabulary: Vocabulary, role: str) -> str:
    """Returns the ``bos`` or ``eos`` token from the tokenizer's configuration, or raises ``UsageError``."""
    token = configured_token(name, f"{role}_token")
    if token is not None:
        return token
    if role == "bos":
        raise UsageError(
            f"no start token: {shown(name)} does not define one in a {CONFIG}: name it with --bos TOKEN (bos=)"
        )
    likely = next((token for token in _LIKELY_EOS if token in vocabulary.ids), None)
    option = "--eos TOKEN" if likely is None else quote_option("--eos", likely)
    remedy = f"name it with {option} (eos=), or omit end tokens with --no-eos (eos=False)"
    raise UsageError(f"no end token: {shown(name)} does not define one in a {CONFIG}: {remedy}")


def _token(option: str, token_or_id: object, name: str, vocabulary: Vocabulary) -> tuple[str, int] | None:
    """Returns (token, id), given either of them. Returns None if the option is None or False."""
    if token_or_id is None or token_or_id is False:
        return None
    if isinstance(token_or_id, str) and token_or_id in vocabulary.ids:
        return token_or_id, vocabulary.ids[token_or_id]
    for token, number in vocabulary.ids.items() if isinstance(token_or_id, int) else ():
        if number == token_or_id:
            return token, number
    added_tokens = [token["content"] for token in msgspec.json.decode(vocabulary.definition).get("added_tokens") or ()]
    remedy = (
        f"its added tokens include {shown(', '.join(added_tokens[:6]))}"
        if added_tokens
        else "name a token of its vocabulary"
    )
    raise UsageError(f"{option} is not a token of the tokenizer: {token_or_id!r}: {shown(name)}: {remedy}")


def _dtype(requested: object, to: str, entries: int) -> str:
    """Returns the type of the token ids for layout ``to``: the requested type if it is valid, or the default."""
    layout = LAYOUTS[to]
    if requested is None:
        return "uint16" if entries <= layout.narrow_entries else layout.wide
    name = getattr(requested, "__name__", None) or str(requested)  # also accepts NumPy types
    if name not in ("uint16", layout.wide):
        raise UsageError(f"dtype cannot be {name!r} for {to}: write uint16 or {layout.wide}")
    if entries > DTYPES[name].entries:
        problem = f"{name} is too small for a tokenizer with {entries:,} entries"
        raise UsageError(f"{problem}: write --dtype {layout.wide} (dtype=)")
    return name
