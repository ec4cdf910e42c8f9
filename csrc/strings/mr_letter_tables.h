/* The Unicode 16.0 properties that full case mappings and grapheme clusters depend on.
 *
 * generate_letter_tables.py generates the tables. They have two stages, as in mr_unicode_tables.h.
 */
#ifndef MR_LETTER_TABLES_H
#define MR_LETTER_TABLES_H

#include <stddef.h>
#include <stdint.h>

/* Grapheme_Cluster_Break, together with Extended_Pictographic and Indic_Conjunct_Break. */
typedef enum {
    MR_BREAK_OTHER,
    MR_BREAK_CONTROL, /* also CR and LF */
    MR_BREAK_PREPEND,
    MR_BREAK_REGIONAL,
    MR_BREAK_PICTOGRAPHIC,
    MR_BREAK_CONSONANT,
    MR_BREAK_L,
    MR_BREAK_V,
    MR_BREAK_T,
    MR_BREAK_LV,
    MR_BREAK_LVT,
    MR_BREAK_SPACING,
    MR_BREAK_EXTEND, /* also the zero width joiner */
    MR_BREAK_LINKER
} mr_break;

enum {
    MR_LETTER_BREAK = 0x0F, /* the bits of an mr_break */
    MR_LETTER_ALPHABETIC = 0x10,
    MR_LETTER_CASED = 0x20,
    MR_LETTER_CASE_IGNORABLE = 0x40,
    MR_LETTER_SPECIAL = 0x80 /* it maps to several code points, or its title case differs from its upper case */
};

/* A code point below mr_letter_end has properties[index[point / 128] * 128 + point % 128]. Higher ones have none. */
extern const uint8_t mr_letter_index[], mr_letter_properties[];
extern const uint32_t mr_letter_end;

/* The special code points, ascending, each with its lower, upper and title case: three code points, padded with 0. */
extern const uint16_t mr_letter_special[][10];
extern const size_t mr_letter_specials;

#endif
