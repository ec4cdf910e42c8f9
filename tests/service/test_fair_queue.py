"""Which job starts next."""

from mrcore.service.fair_queue import FairQueue, Ticket


def order_of(tickets, running=()):
    queue = FairQueue()
    found = []
    for ticket in tickets:
        queue.add(ticket)
    while (first := queue.first(running)) is not None:
        queue.remove(first.id, starts=True)
        found.append(first.id)
    return found


def test_tokens_take_turns_whatever_their_priorities_and_numbers():
    many = [Ticket(f"a{number}", "ann", 1000, 0) for number in range(4)]
    few = [Ticket(f"b{number}", "bob", 0, 0) for number in range(2)]
    assert order_of(many + few) == ["a0", "b0", "a1", "b1", "a2", "a3"]


def test_the_token_with_fewer_running_jobs_comes_first():
    assert order_of([Ticket("1", "ann", 9, 0), Ticket("2", "bob", 0, 0)], [Ticket("0", "ann", 0, 0)]) == ["2", "1"]


def test_jobs_of_one_token_are_ordered_by_priority_and_then_by_age():
    priorities = {"1": 0, "2": 5, "3": -1, "4": 5}
    assert order_of([Ticket(name, "ann", priority, 0) for name, priority in priorities.items()]) == [*"2413"]


def test_a_job_that_has_left_may_come_back():
    queue = FairQueue()
    tickets = [Ticket(name, "ann", 0, 0) for name in "12"]
    for ticket in tickets:
        queue.add(ticket)
    queue.remove("2")
    queue.add(tickets[1])
    queue.remove("1")
    assert queue.first(()) == tickets[1]
    queue.remove("2")
    assert (queue.first(()), len(queue)) == (None, 0)
