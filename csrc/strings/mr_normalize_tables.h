/* The Unicode data for normalization. generate_normalize_tables.py generates the tables.
 *
 * Properties and decompositions are two-stage tables, with blocks of 128 code points.
 */
#ifndef MR_NORMALIZE_TABLES_H
#define MR_NORMALIZE_TABLES_H

#include <stddef.h>
#include <stdint.h>

#define MR_NORMALIZE_END 0x2FA80 /* code points from here on have no properties and no decomposition */

/* The low byte of a property is the canonical combining class. */
enum {
    MR_NORMALIZE_FAILS_CHECK = 0x100, /* shifted left by an mr_normal_form: that form's quick check is No or Maybe */
    MR_NORMALIZE_COMPOSES_BACKWARD = 0x1000
};

extern const uint8_t mr_normalize_property_index[];
extern const uint16_t mr_normalize_properties[];

/* The offset of a code point's entry in mr_normalize_decomposed. An entry starts with the lengths of the two full
 * decompositions, as canonical | compatibility << 8, followed by their code points. The canonical length is 0 if the
 * code point does not decompose; the compatibility length is 0 if both decompositions are equal. Hangul syllables are
 * computed instead. */
extern const uint8_t mr_normalize_entry_index[];
extern const uint16_t mr_normalize_entries[];
extern const uint32_t mr_normalize_decomposed[];

/* The primary composites, sorted: first << 42 | second << 21 | composite. */
extern const uint64_t mr_normalize_composites[];
extern const size_t mr_normalize_composite_count;

#endif
