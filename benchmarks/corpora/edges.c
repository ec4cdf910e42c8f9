/* edges NODES EDGES SEED > FILE: the edges of a directed graph as CSV, `source,target`.
 *
 * Nodes are the numbers from 0 on. Each is the source of one edge, and the other edges begin anywhere. Few nodes are
 * the targets of many edges: the share of edges that lead to the first x of all nodes is the square root of x.
 */
#include "random_words.h"

int main(int argc, char **argv)
{
    uint32_t nodes = argc == 4 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
    uint32_t edges = argc == 4 ? (uint32_t)strtoul(argv[2], NULL, 10) : 0;
    if (!nodes || edges < nodes) {
        fprintf(stderr, "usage: edges NODES EDGES SEED > FILE, with as many edges as nodes or more\n");
        return 2;
    }
    rng r = rng_seed(strtoull(argv[3], NULL, 10));
    corpus c = corpus_open("0");
    c.used = (size_t)(put_text((char *)c.buffer, "source,target\n") - (char *)c.buffer);
    for (uint32_t edge = 0; edge < edges; edge++) {
        corpus_make_room(&c);
        uint64_t draw = rng_next(&r) >> 32, square = draw * draw >> 32;
        char *at = put_number((char *)c.buffer + c.used, edge < nodes ? edge : rng_below(&r, nodes));
        at = put_number(put_text(at, ","), (uint32_t)(square * nodes >> 32));
        c.used = (size_t)(put_text(at, "\n") - (char *)c.buffer);
    }
    corpus_flush(&c);
    free(c.buffer);
    return 0;
}
