"""``convert`` and ``head`` copy the numbers of CSV to CSV as they are spelled."""

HEADER = b"id,price,rate\n"
LINES = [b"1,10.50,0.0069\n", b"2,3.25,0.0000055\n", b"3,1200,1e3\n", b"4,,-0.0\n"]
PRICES = HEADER + b"".join(LINES)


def test_numbers_keep_their_spelling_through_all_steps(shell):
    shell.write("prices.csv", PRICES)
    steps = {
        (): [0, 1, 2, 3],
        ("--where", "price > 5"): [0, 2],
        ("--sort", "price:desc"): [2, 0, 1, 3],
        ("--unique",): [0, 1, 2, 3],
        ("--unique", "--sort", "rate,price,id"): [3, 1, 0, 2],
        ("--sample", "4"): [0, 1, 2, 3],
        ("--sample", "100%", "--null", "NA", "--skip-bad", "1"): [0, 1, 2, 3],
    }
    for verb in ("convert", "head"):
        for options, numbers in steps.items():
            done = shell.run(verb, *options, "prices.csv")
            assert done.out == HEADER + b"".join([LINES[number] for number in numbers]), (verb, options, done.err)
    assert shell.run("convert", "--select", "rate,price", stdin_bytes=PRICES).out.split()[1] == b"0.0069,10.50"


def test_files_and_folders_get_the_spelling(shell):
    shell.write("prices.csv", b"shop,price\n1.50,10.50\n1.50,1200\n2.25,7\n1.50,9.10\n")
    assert shell.run("convert", "-o", "copy.tsv", "prices.csv").status == 0
    assert (shell.folder / "copy.tsv").read_bytes().split(b"\n")[1] == b"1.50\t10.50"
    assert shell.run("convert", "--partition-by", "shop", "--sort", "price", "-o", "out/", "prices.csv").status == 0
    (part,) = (shell.folder / "out" / "shop=1.5").glob("part-*")
    assert part.read_bytes() == b"price\n9.10\n10.50\n1200\n"


def test_equal_numbers_are_one_row_whatever_their_spelling(shell):
    assert shell.run("convert", "--unique", stdin_bytes=b"price\n1200\n1200.0\n0.5\n").out == b"price\n1200\n0.5\n"


def test_other_numbers_are_written_plainly(shell):
    assert shell.run("convert", "--type", "price=float", stdin_bytes=PRICES).out.split()[3] == b"3,1200.0,1e3"
    assert shell.run("convert", stdin_bytes=b"a;b\nx;1,50\ny;2\n").out == b"a,b\nx,1.5\ny,2.0\n"
    assert shell.run("convert", stdin_bytes=b"a,b\nx,  1.50\ny,\nz,2\n").out == b"a,b\nx,1.50\ny,\nz,2\n"
    assert b'"price":10.5,' in shell.run("convert", "--to", "jsonl", stdin_bytes=PRICES).out


def test_skip_bad_still_drops_a_row_whose_number_is_none(shell):
    rows = b"id,price\n" + b"1,2.50\n" * 200_000
    shell.write("prices.csv", rows + b"2,unknown\n")
    assert shell.run("convert", "--skip-bad", "1", "prices.csv").out == rows
