/* The scripts that are written without spaces between words, and how much text each of their characters represents.
 *
 * A *weight* is an amount of text, in sixtieths of an English word. The weights are the ratios between English texts
 * and their translations, rounded. docs/internals/design/corpus.md has the method.
 *
 * Characters per English word, in the sources that include each script:
 *
 *     Han, in Chinese                                1.5 to 1.7    used: 1.6
 *     Kana, if a Han character is 0.6 words          3.1 to 3.8          3.3
 *     Thai, Khmer                                    4.8 to 5.7          5
 *     Lao, Tai Tham, Javanese; Tai Viet              5.5 to 5.8; 3.6     5
 *     Myanmar, in Burmese                            5.5 to 8.0          6
 *     Tibetan syllables, in Dzongkha; Yi             1.7 to 1.8          1.7
 *
 * The other scripts were not measured, and have the weight of a similar one.
 */
#ifndef MR_SCRIPTS_H
#define MR_SCRIPTS_H

#include <stddef.h>
#include <stdint.h>

#define MR_SCRIPTS_FIRST 0xE00 /* all scripts without spaces are at or above this code point */

enum {
    MR_WEIGHT_WORD = 60,     /* a word in a script with spaces; all other weights are lower */
    MR_WEIGHT_HAN = 38,      /* 1.6 characters per English word */
    MR_WEIGHT_SYLLABLE = 35, /* 1.7 */
    MR_WEIGHT_KANA = 18,     /* 3.3 */
    MR_WEIGHT_LETTER = 12,   /* 5; vowel signs and tone marks count as letters */
    MR_WEIGHT_MYANMAR = 10,  /* 6 */
    MR_WEIGHT_MIN = MR_WEIGHT_MYANMAR
};

/* Returns the weight, in sixtieths of an English word, of a letter, mark or number in a script without word separators.
 * Each such character counts as a word. Returns 0 for all other scripts. */
static inline unsigned mr_scripts_weight_alone(uint32_t point)
{
    static const struct {
        uint32_t first, last, weight;
    } ranges[] = {
        {0x0E00, 0x0EFF, MR_WEIGHT_LETTER},     /* Thai, Lao */
        {0x1000, 0x109F, MR_WEIGHT_MYANMAR},    /* Myanmar */
        {0x1780, 0x17FF, MR_WEIGHT_LETTER},     /* Khmer */
        {0x1950, 0x1AAF, MR_WEIGHT_LETTER},     /* Tai Le, New Tai Lue, Buginese, Tai Tham */
        {0x1B00, 0x1B7F, MR_WEIGHT_LETTER},     /* Balinese */
        {0x1BC0, 0x1BFF, MR_WEIGHT_LETTER},     /* Batak */
        {0x3005, 0x3007, MR_WEIGHT_HAN},        /* iteration mark, closing mark, zero */
        {0x3040, 0x312F, MR_WEIGHT_KANA},       /* Hiragana, Katakana, Bopomofo */
        {0x31A0, 0x31FF, MR_WEIGHT_KANA},       /* extensions of Bopomofo and Katakana */
        {0x3400, 0x9FFF, MR_WEIGHT_HAN},        /* Han */
        {0xA000, 0xA48F, MR_WEIGHT_SYLLABLE},   /* Yi */
        {0xA980, 0xA9DF, MR_WEIGHT_LETTER},     /* Javanese */
        {0xA9E0, 0xA9FF, MR_WEIGHT_MYANMAR},    /* Myanmar Extended-B */
        {0xAA60, 0xAA7F, MR_WEIGHT_MYANMAR},    /* Myanmar Extended-A */
        {0xAA80, 0xAADF, MR_WEIGHT_LETTER},     /* Tai Viet */
        {0xF900, 0xFAFF, MR_WEIGHT_HAN},        /* compatibility ideographs */
        {0xFF66, 0xFF9F, MR_WEIGHT_KANA},       /* halfwidth Katakana */
        {0x116D0, 0x116FF, MR_WEIGHT_MYANMAR},  /* Myanmar Extended-C */
        {0x11700, 0x1174F, MR_WEIGHT_LETTER},   /* Ahom */
        {0x11F00, 0x11F5F, MR_WEIGHT_LETTER},   /* Kawi */
        {0x17000, 0x18D7F, MR_WEIGHT_HAN},      /* Tangut, Khitan */
        {0x1AFF0, 0x1B16F, MR_WEIGHT_KANA},     /* historic and small Kana */
        {0x1B170, 0x1B2FF, MR_WEIGHT_SYLLABLE}, /* Nushu */
        {0x20000, 0x3FFFF, MR_WEIGHT_HAN},      /* the supplementary and tertiary planes of Han */
    };
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges && point >= ranges[i].first; i++)
        if (point <= ranges[i].last)
            return ranges[i].weight;
    return 0;
}

/* Returns how much text a word (see mr_shingles.h) that starts with this code point represents, in sixtieths of an
 * English word. */
static inline unsigned mr_scripts_weight(uint32_t point)
{
    if (point - 0xF00 < 0x100) /* Tibetan has no spaces, but a punctuation mark after each syllable */
        return MR_WEIGHT_SYLLABLE;
    unsigned weight = mr_scripts_weight_alone(point);
    return weight ? weight : MR_WEIGHT_WORD;
}

#endif
