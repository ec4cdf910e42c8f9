"""What tests ask of a page."""

from pathlib import Path

from tests.service.running_service import wait_for

AXE = Path(__file__).parent / "vendor" / "axe.min.js"
GRAVE = """async rules => {
    const found = await axe.run({preload: false, resultTypes: ["violations"], ...(rules ? {runOnly: rules} : {})});
    return found.violations.filter(one => ["serious", "critical"].includes(one.impact))
        .flatMap(one => one.nodes.map(node => `${one.id}: ${node.html}: ${node.failureSummary}`));
}"""
NARROW = 360


def see(page, text, within="main"):
    """Returns when a text is in sight."""
    page.locator(within).get_by_text(text).locator("visible=true").first.wait_for()


def press(page, name, role="button"):
    page.get_by_role(role, name=name, exact=True).click()


def open_tab(page, name):
    """Uses the keyboard, because a tab that appears meanwhile moves the others away from the pointer."""
    page.get_by_role("link", name=name, exact=True).press("Enter")


def has_state(page, state):
    """Returns when the job or the stream of the page is in a state."""
    page.locator("h1 + [role=status]").get_by_text(state, exact=True).wait_for()


def download(page, name):
    with page.expect_download() as coming:
        press(page, name, "link")
    return Path(coming.value.path()).read_bytes()


def check_looks(page, *, loads=False):
    """Asserts that axe finds nothing grave, light or dark, and that a narrow window needs no scrolling sideways."""
    wait_for(lambda: loads or not page.locator(".loading").count())
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE.read_text() + ";0")
    assert page.evaluate(GRAVE, None) == []
    size = page.viewport_size
    page.emulate_media(color_scheme="dark")
    page.set_viewport_size(size | {"width": NARROW})
    wait_for(lambda: page.evaluate("matchMedia('(prefers-color-scheme: dark) and (max-width: 400px)').matches"))
    assert page.evaluate("document.documentElement.scrollWidth") <= NARROW
    page.set_viewport_size(size)
    wait_for(lambda: page.evaluate("innerWidth") == size["width"])
    assert page.evaluate(GRAVE, ["color-contrast", "link-in-text-block"]) == []  # all that colours can change
    page.emulate_media(color_scheme="light")
    wait_for(lambda: page.evaluate("matchMedia('(prefers-color-scheme: light)').matches"))
