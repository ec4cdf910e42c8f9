"""The processes that the service starts for answers."""

import asyncio

from mrcore.service import commands


def test_the_number_of_waiting_commands_is_limited(monkeypatch):
    async def run(*given):
        await asyncio.sleep(0)
        return 0

    async def ask_all():
        asked = commands.Commands()
        answers = await asyncio.gather(*[asked.text("jobs") for _ in range(40)], return_exceptions=True)
        return answers, await asked.text("jobs")

    monkeypatch.setattr(commands, "_run", run)
    answers, later = asyncio.run(ask_all())
    assert answers[:32] == [later] * 32 and [one.problem.status for one in answers[32:]] == [503] * 8


def test_the_end_of_a_process_is_noticed_on_a_kernel_without_pidfds(monkeypatch):
    async def status():
        ended = asyncio.get_running_loop().create_future()
        commands.start_detached(["-c", "raise SystemExit(int(input()))"], b"7", "/", ended.set_result)
        return await ended

    monkeypatch.setattr(commands, "pidfd_open", lambda pid: -1)
    assert asyncio.run(status()) == 7
