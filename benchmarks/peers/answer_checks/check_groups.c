/* check_groups ROWS ANSWER: whether groups of rows are right, by value.
 *
 * ROWS is a corpus that rows.c made, lines of `k,v,n` or of JSON. ANSWER has a line `k,count,sum of n,sum of v,mean of
 * v` for every k, in any order, and may have a line of names before them. Whole numbers must be equal, fractions may be
 * off by ERROR_MAX of their value. Prints how many groups and rows there are, and by how much a fraction was off at
 * most.
 *
 * The sums to compare with are those of Python's math.fsum: of the doubles that are nearest to the decimals, added
 * without an error and rounded once. A double of three decimals is a multiple of 1 / SCALE, so 128 bits hold the sum.
 */
#include <fcntl.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define KEYS 100000u
#define SCALE 0x1p62 /* the last bit of the double 0.001 is worth 1 / SCALE */
#define ERROR_MAX 1e-12
#define TEXT_KEY "user_" /* stands before k where the key is a text */

typedef struct {
    uint64_t count, sum_n;
    __int128 sum_v; /* times SCALE */
    int is_answered;
} group;

static void fail(const char *name, const char *what)
{
    fprintf(stderr, "%s: %s\n", name, what);
    exit(1);
}

/* Reads digits. Returns what stands behind them. */
static const char *read_whole(const char *at, uint64_t *number)
{
    for (*number = 0; *at >= '0' && *at <= '9'; at++)
        *number = *number * 10 + (uint64_t)(*at - '0');
    return at;
}

static const char *read_fraction(const char *at, double *fraction)
{
    int is_negative = *at == '-';
    uint64_t thousandths;
    at = read_whole(at + is_negative, &thousandths);
    thousandths *= 1000;
    if (*at == '.')
        for (uint64_t unit = 100; *++at >= '0'; unit /= 10)
            thousandths += (uint64_t)(*at - '0') * unit;
    *fraction = (is_negative ? -1.0 : 1.0) * (double)thousandths / 1000.0; /* rounds to the double of the decimals */
    return at;
}

/* Returns where the next number begins. */
static const char *find_number(const char *at)
{
    while (*at != '-' && (*at < '0' || *at > '9'))
        at++;
    return at;
}

/* Adds up the rows; returns their number. Sets key_prefix to the text before each k. */
static uint64_t group_rows(const char *name, group *groups, const char **key_prefix)
{
    int file = open(name, O_RDONLY);
    struct stat state;
    if (file < 0 || fstat(file, &state))
        fail(name, "cannot be opened");
    size_t size = (size_t)state.st_size;
    const char *text = mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0), *end = text + size, *at = text;
    if (text == MAP_FAILED || end[-1] != '\n')
        fail(name, "cannot be mapped, or has no line end at its end");
    while (*text != '{' && *at++ != '\n') /* the names, which JSON has in each line */
        ;
    *key_prefix = at < end && *at == TEXT_KEY[0] ? TEXT_KEY : "";
    uint64_t rows = 0;
    for (; at < end; at++, rows++) {
        uint64_t k, n;
        double v;
        at = read_whole(find_number(at), &k);
        at = read_whole(find_number(read_fraction(find_number(at), &v)), &n);
        at += *at == '}';
        if (k >= KEYS || *at != '\n')
            fail(name, "not a corpus of rows");
        groups[k].count++;
        groups[k].sum_n += n;
        groups[k].sum_v += (__int128)(v * SCALE);
    }
    return rows;
}

static double error_of(double found, double right)
{
    return found == right ? 0 : fabs((found - right) / right);
}

/* The greater error of the line's two fractions. */
static double check_line(const char *name, const char *line, group *groups)
{
    unsigned long long k, count, sum_n;
    double sum_v, mean_v;
    char line_end;
    if (sscanf(line, "%llu,%llu,%llu,%lf,%lf%c", &k, &count, &sum_n, &sum_v, &mean_v, &line_end) != 6)
        fail(name, "a line is not three whole numbers and two fractions");
    if (k >= KEYS || groups[k].is_answered++ || groups[k].count != count || groups[k].sum_n != sum_n)
        fail(name, "a key, a count or a sum of whole numbers is wrong");
    double right = (double)groups[k].sum_v / SCALE;
    double sum_error = error_of(sum_v, right), mean_error = error_of(mean_v, right / (double)count);
    if (!(sum_error <= ERROR_MAX && mean_error <= ERROR_MAX)) /* so written for NaN */
        fail(name, "a sum or mean of fractions is wrong");
    return sum_error > mean_error ? sum_error : mean_error;
}

int main(int argc, char **argv)
{
    group *groups = calloc(KEYS, sizeof *groups);
    FILE *answer = argc == 3 ? fopen(argv[2], "r") : NULL;
    if (!groups || !answer) {
        fprintf(stderr, "usage: check_groups ROWS ANSWER\n");
        return 2;
    }
    const char *key_prefix;
    uint64_t rows = group_rows(argv[1], groups, &key_prefix), lines = 0;
    double error = 0;
    char line[256];
    while (fgets(line, sizeof line, answer)) {
        if (!lines && *line == 'k') /* the names */
            continue;
        if (strncmp(line, key_prefix, strlen(key_prefix)))
            fail(argv[2], "a key has lost its text");
        double found = check_line(argv[2], line + strlen(key_prefix), groups);
        error = found > error ? found : error;
        lines++;
    }
    for (uint32_t k = 0; k < KEYS; k++)
        if (groups[k].count && !groups[k].is_answered)
            fail(argv[2], "a key is missing");
    printf("%llu %llu %.1e\n", (unsigned long long)lines, (unsigned long long)rows, error);
    return 0;
}
