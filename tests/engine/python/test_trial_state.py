"""A trial call leaves the state that a function can reach as it was."""

import pytest

from mrcore.engine.python.fingerprint import fingerprint_of
from mrcore.engine.python.trial_state import state_restored
from mrcore.engine.udf.pickling import dump_program

HEAD = "import collections, functools, threading, types\nload = lambda: (threading.Lock(), 1)\n"
SCRIPTS = {
    "global": "model = None\ndef call():\n global model\n model = model or load()\n return model",
    "new global": "def call():\n global model\n model = load()\n return model",
    "dict": "MODELS = {'in': {}}\ndef call(): return MODELS['in'].setdefault('m', load())",
    "defaultdict": "MODELS = collections.defaultdict(load)\ncall = lambda: MODELS['m']",
    "default": "def call(models=[]):\n models.append(load())\n return models[0]",
    "class": "class A:\n def get(self):\n  A.model = load()\n  return A.model\ncall = lambda: A().get()",
    "object": "class A:\n @functools.cached_property\n def model(self): return load()\n def __call__(self):"
    "\n  return self.model\ncall = A()",
    "slot": "class A:\n __slots__ = ('m',)\n def get(self):\n  self.m = load()\n  return self.m\ncall = A().get",
    "closure": "def make():\n m = None\n def call():\n  nonlocal m\n  m = load()\n  return m\n return call\n"
    "call = make()",
    "attribute": "def call():\n call.model = load()\n return call.model",
    "namespace": "def get(state):\n state.m = load()\n return state.m\n"
    "call = functools.partial(get, types.SimpleNamespace())",
    "cache": "model = None\n@functools.cache\ndef init():\n global model\n model = load()\n"
    "def call():\n init()\n return model",
}


@pytest.mark.parametrize("place", SCRIPTS)
def test_a_model_that_was_loaded_is_gone_and_is_loaded_again(place):
    script = {"__name__": "script"}
    exec(HEAD + SCRIPTS[place], script)
    call = script["call"]
    before = fingerprint_of(call)
    with state_restored(call):
        assert call()[1] == 1
    assert fingerprint_of(call) == before
    dump_program(call)  # a lock would raise
    assert call()[1] == 1


def test_the_state_is_restored_after_an_error():
    seen = [1]

    def fails():
        seen.append(2)
        raise KeyError

    with pytest.raises(KeyError), state_restored(fails):
        fails()
    assert seen == [1]
