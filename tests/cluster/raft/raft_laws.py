"""What must hold in each story, looked at after each step.

- A term has one leader.
- What is final at one node is the same at all, in order, without gaps, for ever.
- A leader has all entries that were final in earlier terms.
- Who reads learns of all that was final when it asked.
- A snapshot is what the entries up to it come to.
- A log is short, because it is cut.

And one at the end: what the clients saw is linearizable.
"""

from mrcore.cluster.raft.entries import Kind

SECOND = 1_000_000_000


class BrokenLawError(AssertionError):
    """The group has done what it never may.

    Attributes:
        law: its name: that of the method which has seen it.
    """

    def __init__(self, law, text):
        super().__init__(f"{law}: {text}")
        self.law = law
        self.text = text


class Laws:
    """See the module.

    Attributes:
        log: the final entries.
    """

    def __init__(self, world):
        self.world = world
        self.log = []
        self.leaders = {}
        self.store = world.store()
        self.terms = []  # in which they became final
        self.states = [b""]  # after each of them

    def check(self, is_right, law, text):
        if not is_right:
            raise BrokenLawError(law, f"{text}, at {self.world.clock.now_ns / SECOND:.3f} s")

    def lead(self, process, term):
        """A node says that it leads."""
        first = self.leaders.setdefault(term, process.place)
        self.check(first == process.place, "one leader", f"two in term {term}")
        self.world.counts["leaders"] += 1
        log = process.node.log
        for index in range(log.snapshot.index + 1, len(self.log) + 1):
            is_there = log.term_at(index) == self.log[index - 1].term or self.terms[index - 1] >= term
            self.check(is_there, "complete leader", f"that of term {term} lacks entry {index}")

    def final(self, process, index, entry):
        """A node says that an entry is final."""
        if index <= len(self.log):
            self.check(self.log[index - 1] == entry, "agreement", f"entry {index} is final in two ways")
            return
        self.check(index == len(self.log) + 1, "agreement", f"entry {index} is final before the one in front of it")
        self.log.append(entry)
        self.terms.append(process.node.term)
        self.store.apply(b"" if entry.kind else entry.data)
        self.states.append(self.store.snapshot())
        self.world.counts["final"] += 1
        self.world.counts["groups"] += entry.kind is Kind.GROUP

    def follows(self, process, start):
        """A node gets entries from one on."""
        self.check(start == process.applied + 1, "in order", f"{start} comes behind {process.applied}")

    def restore(self, process, snapshot):
        """A node gets a snapshot."""
        self.check(snapshot.index > process.applied, "in order", f"a snapshot of what {process.name} had")
        is_right = snapshot.index < len(self.states) and snapshot.data == self.states[snapshot.index]
        self.check(is_right, "true snapshot", f"that of {snapshot.index} is something else")

    def read(self, final, index):
        """A node says up to where a reader must know the log; so much was final when it asked."""
        self.check(index >= final, "fresh read", f"it ends at {index}, and {final} were final")
        self.world.counts["reads"] += 1

    def is_short(self, process):
        """In memory and on the disk."""
        log = process.node.log
        entries = process.disk.state.entries
        length = max(log.last - log.snapshot.index, len(entries))
        self.check(length <= self.world.length_max, "short log", f"{process.name} has {length} entries")
