"""How the dashboard gets along with sessions, proxies, tabs and a service that goes away, in a real Chromium."""

import contextlib

import pytest

from tests.service.browser.checks import check_looks, download, has_state, open_tab, press, see
from tests.service.browser.chromium import WAIT_MS, go, sign_in
from tests.service.browser.proxy import PREFIX, Proxy
from tests.service.running_service import COUNTS, wait_for

pytestmark = pytest.mark.outside
COUNT_SOURCES = """
    window.sources = [];
    window.EventSource = class extends EventSource { constructor(url) { super(url); sources.push(this); } };
"""
OPEN_SOURCES = "sources.filter(one => one.readyState !== EventSource.CLOSED).length"
HIDE = """hidden => {
    Object.defineProperty(document, "hidden", {value: hidden, configurable: true});
    document.dispatchEvent(new Event("visibilitychange"));
}"""


def test_a_token_signs_in_by_the_keyboard_and_the_session_ends(window, service):
    window.context.set_default_timeout(WAIT_MS)
    window.goto(service.url)
    window.get_by_label("Token").fill("wrong")
    window.keyboard.press("Enter")
    see(window, "not valid")
    check_looks(window)
    window.get_by_label("Token").fill(service.new_token("vic", "viewer"))
    window.keyboard.press("Enter")
    see(window, "vic (viewer)", "header")
    assert window.get_by_text("Submit a job").count() == 0
    window.keyboard.press("Tab")
    window.keyboard.press("Enter")
    assert window.evaluate("document.activeElement.tagName") == "MAIN"
    service.ask("DELETE", "tokens/vic")
    service.submit()  # the service looks at a listener's token when it has news
    see(window, "Your session has ended.")
    check_looks(window)
    press(window, "Sign in again", "link")
    see(window, "Sign in to mrcore")


def test_a_page_outlives_its_service_and_catches_up(window, start):
    service = start()
    identity = service.hold("away")
    sign_in(window, service)
    go(window, f"#/jobs/{identity}")
    has_state(window, "running")
    see(window, "has been processing one record")  # with a long path, which must wrap
    service.stop()
    see(window, "The service does not answer.")
    has_state(window, "running")
    press(window, "Tasks", "link")
    see(window, "Try again")
    check_looks(window)
    service.release("away")
    service.start()
    has_state(window, "succeeded")
    see(window, "committed", "table")
    wait_for(lambda: not window.locator(".notice").count())


@pytest.mark.parametrize("buffers", [False, True])
def test_the_dashboard_works_under_the_path_prefix_of_a_proxy(window, service, buffers):
    with contextlib.closing(Proxy(service.port, buffers=buffers)) as proxy:
        sign_in(window, service, url=proxy.url)
        if buffers:
            see(window, "polling", "header")
        service.submit(name=f"proxied {buffers}")
        press(window, f"proxied {buffers}", "link")
        has_state(window, "succeeded")
        if not buffers:
            open_tab(window, "Output")
            assert download(window, "result") == COUNTS
            press(window, "API", "link")
            see(window, f"{proxy.url}/api/v1/jobs")
            press(window, "mrcore", "link")
            press(window, "Sign out")
            window.get_by_label("Token").wait_for()
            window.goto(f"{proxy.url}/")
            window.get_by_label("Token").fill(service.token)
            press(window, "Sign in")
            see(window, "proxied False")
        assert [one for one in proxy.paths if not one.startswith(f"{PREFIX}/") and one != "/favicon.ico"] == []


def test_tabs_share_one_connection_and_a_hidden_one_hands_it_on(window, service):
    window.context.add_init_script(COUNT_SOURCES)
    sign_in(window, service)
    other = window.context.new_page()
    other.goto(service.url)
    other.locator(".top .badge.good").wait_for()
    service.submit(name="for both")
    for one in (window, other):
        see(one, "for both")
    assert other.evaluate("sources.length") == 0
    window.evaluate(HIDE, True)
    wait_for(lambda: (window.evaluate(OPEN_SOURCES), other.evaluate(OPEN_SOURCES)) == (0, 1))
    service.submit(name="meanwhile")
    see(other, "meanwhile")
    window.evaluate(HIDE, False)
    see(window, "meanwhile")


def test_a_page_says_that_it_loads_and_that_an_address_is_wrong(page):
    held = []
    page.route("**/jobs/slow", lambda route: held.append(route))
    go(page, "#/jobs/slow")
    see(page, "Loading")
    check_looks(page, loads=True)
    wait_for(lambda: page.title() and held)  # Playwright calls the handler only during a call of its own
    held[0].continue_()
    see(page, "There is no such job")
    go(page, "#/constructor/%")
    see(page, "No such page")


def test_the_reference_has_each_operation_and_leads_to_its_types(page, service):
    press(page, "API", "link")
    page.locator("#submit_job summary").click()
    paths = service.get("/openapi.json")["paths"]
    assert page.locator("summary .badge").count() == sum(map(len, paths.values()))
    page.locator("#submit_job").get_by_role("link", name="Submission").click()
    see(page, "number of part files", "#type-Submission")
    check_looks(page)
