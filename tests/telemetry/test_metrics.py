"""The text of metrics, as Prometheus' own parser reads it."""

from prometheus_client.parser import text_string_to_metric_families

from mrcore.telemetry.metrics import SERIES_MAX, Histogram, Metric, exposition


def parsed(*metrics):
    families = text_string_to_metric_families(exposition(metrics).decode())
    return {(one.name, *one.labels.values()): one.value for family in families for one in family.samples}


def test_a_label_may_have_any_text():
    counter = Metric("things_total", "Things.", "kind")
    counter.add(2, 'a "b"\\\n')
    counter.add(3, 'a "b"\\\n')
    assert parsed(counter)["things_total", 'a "b"\\\n'] == 5


def test_buckets_count_all_values_up_to_their_bound():
    histogram = Histogram("wait_seconds", "Waits.", bounds=(1.0, 2.0))
    for value in (0.5, 1.0, 1.5, 7.0):
        histogram.observe(value)
    found = parsed(histogram)
    assert [found["wait_seconds_bucket", bound] for bound in ("1.0", "2.0", "+Inf")] == [2, 3, 4]
    assert (found["wait_seconds_sum",], found["wait_seconds_count",]) == (10, 4)


def test_unbounded_label_values_give_a_bounded_number_of_series():
    counter = Metric("things_total", "Things.", "kind")
    for number in range(10_000):
        counter.add(1, str(number))
    found = {key[1]: value for key, value in parsed(counter).items() if key[0] == "things_total"}
    assert (len(found), found["other"]) == (SERIES_MAX + 1, 10_000 - SERIES_MAX)
