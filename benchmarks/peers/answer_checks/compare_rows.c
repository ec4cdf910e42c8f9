/* compare_rows KEYS SORTED LEAST REFERENCE ANSWER...: whether two answers have the same rows, by value and in any
 * order.
 *
 * REFERENCE is a file, and ANSWER one or several: of CSV, with names in the first line of each, or of lines of JSON
 * without objects inside. Columns count by their place. The first KEYS of them say which row it is, or `all` do.
 * Numbers are compared by value, whatever their form; other fields by their bytes, without quotes around them. A number
 * behind the keys may be off by ERROR_MAX of its value, or of LEAST if that is larger; but whole numbers below 10^12
 * must be equal. The rows of ANSWER must be in the order of their first SORTED columns, which are numbers then.
 *
 * Prints the number of rows, and by how much a number was off at most.
 */
#include "base/mr_hash.h"

#include <fcntl.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define ERROR_MAX 1e-9 /* a plain sum of 60 million doubles is off by more than 1e-12 */
#define NUMBERS_MAX 16
#define KEY_BYTES_MAX 65536

typedef struct {
    uint64_t key; /* hash of the fields that say which row it is */
    double number[];
} row;

typedef struct {
    size_t keys, numbers;     /* columns that say which row it is, and those behind them */
    size_t sorted;            /* the first of them, in whose order the rows are */
    double last[NUMBERS_MAX]; /* what the row before has there */
    size_t rows, row_bytes;   /* 0 until a row was read */
    size_t room;
    char *list;
} answer;

static size_t row_numbers; /* for qsort, which passes nothing on */

static void fail(const char *name, const char *what)
{
    fprintf(stderr, "%s: %s\n", name, what);
    exit(1);
}

/* Whether a field is a number, and which. */
static int read_number(const char *at, size_t size, double *number)
{
    static const double POWERS[] = {1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15};
    int is_negative = size && *at == '-', digits = 0, behind = -1;
    uint64_t whole = 0;
    for (size_t i = (size_t)is_negative; i < size && digits <= 15; i++) {
        if (at[i] == '.' && behind < 0) {
            behind = 0;
        } else if (at[i] < '0' || at[i] > '9') {
            digits = 16;
        } else {
            whole = whole * 10 + (uint64_t)(at[i] - '0');
            digits++;
            behind += behind >= 0;
        }
    }
    if (digits && digits <= 15) { /* both are exact doubles, so their quotient is the nearest one */
        *number = (double)whole / POWERS[behind > 0 ? behind : 0] * (is_negative ? -1 : 1);
        return 1;
    }
    char text[64], *end;
    if (!size || size >= sizeof text || !strchr("-0123456789", *at))
        return 0;
    memcpy(text, at, size);
    text[size] = 0;
    *number = strtod(text, &end);
    return *end == 0;
}

/* Finds the next field of a row, without its quotes. Returns the byte behind the separator. */
static const char *next_field(const char *at, const char *end, int is_json, const char **field, size_t *size)
{
    if (is_json) /* behind a name */
        at = memchr(at, ':', (size_t)(end - at)) + 1;
    int is_quoted = at < end && *at == '"';
    *field = at += is_quoted;
    while (at < end &&
           (is_quoted ? *at != '"' || at[1] == '"' : *at != ',' && *at != '\n' && *at != '\r' && *at != '}'))
        at += 1 + (is_quoted && *at == '"');
    *size = (size_t)(at - *field);
    at += is_quoted;
    return at + (at < end && (*at == '}' || *at == '\r'));
}

/* Whether a row with this number in a column comes after the one before, or may do so. */
static int follows(answer *into, size_t column, double number, int *is_greater)
{
    int is_less = !*is_greater && into->rows && number < into->last[column];
    *is_greater |= !into->rows || number > into->last[column];
    into->last[column] = number;
    return !is_less;
}

/* Reads a row. Returns the byte behind its line end. */
static const char *read_row(const char *name, const char *at, const char *end, int is_json, answer *into, row *made)
{
    static char key[KEY_BYTES_MAX];
    size_t key_size = 0, fields = 0, numbers = 0, size;
    int is_greater = 0;
    const char *field;
    do {
        double number = NAN; /* of a field that is empty */
        at = next_field(at, end, is_json, &field, &size);
        int is_number = read_number(field, size, &number);
        if (fields < into->sorted && !follows(into, fields, number, &is_greater))
            fail(name, "rows are not in order");
        if (fields >= into->keys) {
            if (numbers == NUMBERS_MAX || (size && !is_number))
                fail(name, "something behind the keys is no number, or there are too many");
            made->number[numbers++] = number;
        } else {
            if (key_size + size + 16 > sizeof key)
                fail(name, "a row is too long");
            number += 0.0; /* no -0.0 */
            memcpy(key + key_size, is_number ? (const char *)&number : field, is_number ? sizeof number : size);
            /* a timestamp of SQL */
            if (!is_number && size >= 19 && field[4] == '-' && field[10] == ' ' && field[13] == ':')
                key[key_size + 10] = 'T';
            key_size += is_number ? sizeof number : size;
            key[key_size++] = is_number ? 1 : 2;
        }
        fields++;
    } while (at < end && *at++ == ',');
    made->key = mr_hash_xxh3((const uint8_t *)key, key_size, fields);
    if (into->row_bytes && numbers != into->numbers)
        fail(name, "rows of different lengths");
    into->numbers = numbers;
    into->row_bytes = sizeof *made + numbers * sizeof *made->number;
    return at;
}

static void read_file(const char *name, answer *into)
{
    int file = open(name, O_RDONLY);
    struct stat state;
    if (file < 0 || fstat(file, &state))
        fail(name, "cannot be opened");
    if (!state.st_size)
        return;
    const char *text = mmap(NULL, (size_t)state.st_size, PROT_READ, MAP_PRIVATE, file, 0), *at = text;
    if (text == MAP_FAILED || text[state.st_size - 1] != '\n')
        fail(name, "cannot be mapped, or has no line end at its end");
    const char *end = text + state.st_size;
    int is_json = *text == '{';
    while (!is_json && *at++ != '\n')
        ;
    if (at < end && !into->row_bytes) {
        char first[sizeof(row) + NUMBERS_MAX * sizeof(double)] __attribute__((aligned(8)));
        read_row(name, at, end, is_json, into, (row *)first);
    }
    while (at < end) {
        if (into->rows == into->room) {
            into->room = into->room ? 2 * into->room : 1024;
            if (!(into->list = realloc(into->list, into->room * into->row_bytes)))
                fail(name, "no memory");
        }
        at = read_row(name, at, end, is_json, into, (row *)(into->list + into->rows * into->row_bytes));
        into->rows++;
    }
    munmap((void *)text, (size_t)state.st_size);
    close(file);
}

static int compare(const void *a, const void *b)
{
    const row *left = a, *right = b;
    if (left->key != right->key)
        return left->key < right->key ? -1 : 1;
    for (size_t i = 0; i < row_numbers; i++)
        if (left->number[i] != right->number[i])
            return left->number[i] < right->number[i] ? -1 : 1;
    return 0;
}

static int is_exact_integer(double value)
{
    return fabs(value) < 1e12 && value == (double)(long long)value;
}

static double error_of(double found, double right, double least)
{
    if (found == right || (isnan(found) && isnan(right)))
        return 0;
    if (isnan(found) || isnan(right) || (is_exact_integer(found) && is_exact_integer(right)))
        return INFINITY;
    return fabs(found - right) / (fabs(right) > least ? fabs(right) : least);
}

int main(int argc, char **argv)
{
    if (argc < 6) {
        fprintf(stderr, "usage: compare_rows KEYS SORTED LEAST REFERENCE ANSWER...\n");
        return 2;
    }
    answer right = {.keys = strcmp(argv[1], "all") ? strtoul(argv[1], NULL, 10) : SIZE_MAX}, found = right;
    found.sorted = strtoul(argv[2], NULL, 10);
    read_file(argv[4], &right);
    for (int i = 5; i < argc; i++)
        read_file(argv[i], &found);
    if (right.rows != found.rows || right.numbers != found.numbers)
        fail(argv[5], "there are more or fewer rows or columns than there should be");
    row_numbers = right.numbers;
    size_t row_bytes = right.row_bytes;
    if (!right.rows) {
        printf("0 0.0e+00\n");
        return 0;
    }
    qsort(right.list, right.rows, row_bytes, compare);
    qsort(found.list, found.rows, row_bytes, compare);
    double error = 0, least = strtod(argv[3], NULL);
    for (size_t i = 0; i < right.rows; i++) {
        const row *a = (row *)(right.list + i * row_bytes), *b = (row *)(found.list + i * row_bytes);
        if (a->key != b->key)
            fail(argv[5], "a row is missing, or its key is wrong");
        for (size_t n = 0; n < right.numbers; n++) {
            double off = error_of(b->number[n], a->number[n], least);
            error = off > error ? off : error;
        }
    }
    if (error > ERROR_MAX)
        fail(argv[5], "a number is wrong");
    printf("%zu %.1e\n", right.rows, error);
    return 0;
}
