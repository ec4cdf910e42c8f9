// Ranks the pages of the manual for a question in plain English. It knows nothing of the page around it.
//
// A page need not have every word. It is scored by BM25F (Robertson and Zaragoza, "The Probabilistic Relevance
// Framework: BM25 and Beyond", 2009), once as a whole and once by its best section. No topic is tied to a page here:
// if a question finds the wrong one, add the reader's words to `keywords` in the right one's metadata.
"use strict";

globalThis.ranking = (() => {
  // The first prefix that a path has counts. A newcomer needs a guide before a reference, and that before the reasons.
  const PARTS = [
    ["index.html", "Home", 0.5],
    ["getting-started", "Getting started", 1],
    ["tutorial", "Tutorial", 0.9],
    ["guides/", "Guide", 1],
    ["operations/", "Operations", 1],
    ["benchmarks", "Benchmarks", 1],
    ["examples/", "Examples", 0.8],
    ["reference/python", "Python reference", 0.6],
    ["reference/cli", "Command reference", 0.6],
    ["reference/formats/", "File formats", 0.55],
    ["reference/", "Reference", 0.85],
    ["library/", "Cluster library", 0.75],
    ["internals/design/", "Design", 0.6],
    ["internals/states/", "State machines", 0.55],
    ["internals/", "Internals", 0.7],
    ["CONTRIBUTING", "Contributing", 0.8],
    ["CHANGELOG", "Changelog", 0.4],
    ["", "Manual", 0.8],
  ];

  // For each field: what a word in it counts, and how far a long field dilutes its words (BM25's b).
  const PAGE_FIELDS = {
    title: [8, 0.5],
    keywords: [6, 0.3],
    lead: [2, 0.5],
    headings: [2, 0.5],
    linkTexts: [5, 0.4],
    prose: [0.3, 0.75],
    code: [0.2, 0.75],
  };
  const SECTION_FIELDS = { title: [2.5, 0.3], heading: [5, 0.5], prose: [1, 0.35], code: [0.3, 0.6] };
  const SATURATION = 3; // BM25's k1; above the usual 1.2, so that a title still outweighs many mentions
  const RARITY_POWER = 0.6; // below 1, because the rarest word of a sentence is often incidental
  const SYNONYM_WEIGHT = 0.6;
  const PAIR_WEIGHT = 0.7; // of two words that follow each other in the question and in the text
  const WEAK_WEIGHT = 0.5;
  const HEADING_BONUS = 0.75; // for a section whose heading, with the page's title, has all words of the question
  const TOP_PREFERENCE = 1.4;
  const LEAD_WORDS = 50;
  const COMPLETIONS_MAX = 8;

  const STOP_WORDS = new Set(`
    a about after again also am an and any anything are as at be because been before being between both but by can
    cannot could d did didn do does doesn doing don done during each else for from get gets getting give go going got
    had happen happens has have having he her here his how i if in instead into is isn it its just know let like ll m
    make makes many may me might more most mrcore much must my need needs no not of off on one only onto or other our
    out over please possible put re s shall she should so some something such t take tell than that the their them
    then there these they this those through to too try two under up us use used uses using ve very via want was way
    we were what when where whether which while who whom whose why will with within without won work works would you
    your
  `.trim().split(/\s+/));

  // Words of questions that seldom are their subject. Pages have few of them, so rarity alone would overrate them.
  const WEAK_WORDS = `
    add apply build call check choose compute calculate create deal define different enable find handle help implement
    keep look new perform see set show specify support turn good best easy simple quickly right correctly already
  `;

  // Words that programmers use for one another. A bar or the end of a line ends a group.
  const SYNONYMS = `
    read load open import ingest consume | write save export output produce | remove delete drop discard
    fast faster fastest speed slow slower performance | big large larger huge | directory folder | machine node host
    several multiple | crash fail failure die kill | resume restart recover continue | start begin launch
    malformed bad broken invalid corrupt | duplicate deduplicate | join merge combine | mean average
    compute calculate | custom own | column field | row record | error exception | null missing | memory ram
    configure configuration setting option | quantile percentile
    tail follow | change modify update upgrade | compress compression zip gzip | secure security | date timestamp
    concatenate concat union | maximum max limit | ignore skip | version release | delimiter separator
    stop cancel | dataframe frame | map mapper | reduce reducer | mac macos macbook
    monitor monitoring observability | compare comparison versus vs | log logging | install installation setup
  `;

  // Other spellings of one word, which count in full.
  const SPELLINGS = new Map(Object.entries({
    avg: "average",
    config: "configuration",
    dedup: "deduplicate",
    dedupe: "deduplicate",
    postgres: "postgresql",
    pyspark: "spark",
    regexp: "regex",
  }));

  // Suffixes in the order in which they are tried, after those of the plural and the tenses are gone.
  const DERIVATIONS = [
    [/(...)i[sz](ation|er?)$/, "$1iz"], // tokenization, tokenizer
    [/(...)ifi(cation|er)$/, "$1ify"], // classification, classifier
    [/(....)(at(ion|e|or)?|ment|ness|ful|ism|ly)$/, "$1"], // aggregation, aggregate, lateness
    [/(...[st])ion$/, "$1"], // compression
    [/(...e[lr])[ly]$/, "$1"], // cancelled, recovery
  ];

  // Reduces the forms of an English word to one string, which need not be a word. It is a subset of Porter's rules.
  function stem(word) {
    if (word.length < 4 || /[^a-z]/.test(word)) return word;
    let base = word.replace(/(..)ie[sd]$/, "$1y").replace(/^(.ie)d$/, "$1").replace(/([^su])s$/, "$1");
    const tense = base.match(/^(.*[aeiouy].*?)(ing|(?<!e)ed)$/);
    if (tense) base = tense[1].replace(/(..)([bgmnprt])\2$/, "$1$2");
    const derivation = DERIVATIONS.find(([suffix]) => suffix.test(base));
    if (derivation) base = base.replace(...derivation);
    return base.replace(/(...)e$/, "$1");
  }

  function memoized(compute) {
    const results = new Map();
    return key => results.get(key) ?? results.set(key, compute(key)).get(key);
  }

  // A compound such as read_csv or as-of is a term, without its joints, and so is each of its words.
  function termsOf(text) {
    const compounds = text.match(/[\p{L}\p{N}]+(?:[_-][\p{L}\p{N}]+)*/gu) ?? [];
    return compounds.flatMap(termsOfCompound);
  }

  const termsOfCompound = memoized(compound => {
    const words = compound.split(/[_-]/);
    return (words.length > 1 ? [words.join(""), ...words] : words)
      .map(word => word.toLowerCase())
      .filter(word => !STOP_WORDS.has(word))
      .map(word => stem(SPELLINGS.get(word) ?? word));
  });

  // How often a list has a term, or has the two terms of a pair next to each other in either order.
  function occurrences(terms, [first, second]) {
    let count = 0;
    for (let index = terms.indexOf(first); index >= 0; index = terms.indexOf(first, index + 1)) {
      if (!second || terms[index - 1] === second || terms[index + 1] === second) count++;
    }
    return count;
  }

  // Documents of one kind, pages or sections. Scanning them for a term takes a millisecond, so there is no inverted
  // index to build before the first answer.
  class Documents {
    constructor(documents, fields) {
      this.count = documents.length;
      this.fields = Object.entries(fields).flatMap(([field, [weight, dilution]]) => {
        const meanLength = documents.reduce((sum, each) => sum + each[field].length, 0) / documents.length;
        return documents.map(({ [field]: terms }, number) => (
          { number, terms, share: weight / (1 - dilution + (dilution * terms.length) / meanLength) }
        ));
      });
      this.countsOf = memoized(termOrPair => {
        const parts = termOrPair.split(" ");
        const counts = new Float32Array(this.count);
        for (const { number, terms, share } of this.fields) counts[number] += share * occurrences(terms, parts);
        return counts;
      });
    }

    documentCount(term) {
      return this.countsOf(term).filter(Boolean).length;
    }

    score(number, clauses) {
      let sum = 0;
      for (const { weight, alternatives } of clauses) {
        let count = 0;
        for (const [term, share] of alternatives) count += share * this.countsOf(term)[number];
        sum += (weight * count) / (count + SATURATION);
      }
      return sum;
    }
  }

  class Index {
    // Takes what make_site.py writes.
    constructor(pages) {
      const pageDocuments = [];
      const sectionDocuments = [];
      this.pages = pages.map(({ path, keywords, linkTexts, sections }) => {
        const title = termsOf(sections[0].heading);
        const documents = sections.map(({ heading, prose, code }) => (
          { title, heading: termsOf(heading), prose: termsOf(prose), code: termsOf(code) }
        ));
        pageDocuments.push({
          title,
          keywords: termsOf(keywords),
          lead: termsOf(sections[0].prose.split(" ", LEAD_WORDS).join(" ")),
          headings: documents.slice(1).flatMap(each => each.heading),
          linkTexts: linkTexts.flatMap(termsOf),
          prose: documents.flatMap(each => each.prose),
          code: documents.flatMap(each => each.code),
        });
        // Each keyword counts like a heading that leads to the top of the page.
        const aliases = keywords ? keywords.split(",") : [];
        const firstSection = sectionDocuments.length;
        sectionDocuments.push(...documents, ...aliases.map(alias => ({ title, heading: termsOf(alias), prose: [], code: [] })));
        const [, part, weight] = PARTS.find(([prefix]) => path.startsWith(prefix));
        return { path, part, weight, sections: [...sections, ...aliases.map(() => sections[0])], firstSection };
      });
      this.byPage = new Documents(pageDocuments, PAGE_FIELDS);
      this.bySection = new Documents(sectionDocuments, SECTION_FIELDS);
      this.headings = sectionDocuments.map(({ title, heading }) => [...title, ...heading]);
      this.vocabulary = [...new Set(this.bySection.fields.flatMap(field => field.terms))];
      this.weakTerms = new Set(termsOf(WEAK_WORDS));
      this.synonyms = SYNONYMS.split(/[|\n]/).map(termsOf);
    }

    // Returns the pages that match, best first, each with its best section and the terms that were looked for.
    search(question) {
      const words = [...new Set(termsOf(question))].map(term => this.clauseOf(term));
      if (!words.length && /mrcore/i.test(question)) return [this.homeHit()];
      const clauses = [...words, ...words.slice(1).map((second, index) => pairOf(words[index], second))];
      const terms = new Set(words.flatMap(word => [...word.alternatives.keys()]));
      const hits = this.pages.map(({ path, part, weight, sections, firstSection }, number) => {
        const pageScore = this.byPage.score(number, clauses);
        const scores = sections.map((_, offset) => {
          const sectionScore = this.bySection.score(firstSection + offset, clauses);
          const bonus = HEADING_BONUS * shareIn(this.headings[firstSection + offset], words) ** 2;
          return weight * (pageScore + sectionScore) * (1 + bonus);
        });
        const score = Math.max(...scores);
        const section = sections[this.landingOf(scores, firstSection, words)];
        return { path, part, title: sections[0].heading, section, terms, score };
      });
      return hits.filter(hit => hit.score > 0).sort((left, right) => right.score - left.score);
    }

    // Every page names mrcore, so that is a stop word. A question about nothing else is for the overview.
    homeHit() {
      const { path, part, sections: [section] } = this.pages.find(page => page.part === "Home");
      return { path, part, title: section.heading, section, terms: new Set(), score: 1 };
    }

    // Where a hit leads: to the best section if its heading adds to the page's title, or if it is far ahead. Otherwise to
    // the top, where a page has its commonest task.
    landingOf(scores, firstSection, words) {
      const best = scores.indexOf(Math.max(...scores));
      const addsToTitle = shareIn(this.headings[firstSection + best], words) > shareIn(this.headings[firstSection], words);
      return addsToTitle || scores[best] > TOP_PREFERENCE * scores[0] ? best : 0;
    }

    // A clause stands for a word of the question. Any of its alternatives satisfies it, each to a certain degree.
    clauseOf(term) {
      const alternatives = this.alternativesOf(term);
      return { weight: this.rarity(alternatives) * (this.weakTerms.has(term) ? WEAK_WEIGHT : 1), alternatives };
    }

    alternativesOf(term) {
      const synonyms = this.synonyms.filter(group => group.includes(term)).flat();
      const alternatives = new Map(synonyms.map(synonym => [synonym, SYNONYM_WEIGHT]));
      if (!synonyms.length && !this.bySection.documentCount(term)) {
        // The manual lacks the word, so it is either unfinished or misspelled.
        const completions = this.vocabulary.filter(known => known.startsWith(term));
        const guesses = completions.length ? completions : this.vocabulary.filter(known => isTypo(term, known));
        for (const guess of guesses.slice(0, COMPLETIONS_MAX)) alternatives.set(guess, SYNONYM_WEIGHT);
      }
      return alternatives.set(term, 1);
    }

    // The inverse document frequency of the commonest alternative: a rare word for a common thing counts little.
    rarity(alternatives) {
      const count = Math.max(...[...alternatives.keys()].map(term => this.bySection.documentCount(term)));
      return Math.log(1 + (this.bySection.count - count + 0.5) / (count + 0.5)) ** RARITY_POWER;
    }
  }

  // The clause for two words that follow each other.
  function pairOf(first, second) {
    const alternatives = new Map();
    for (const [left, leftShare] of first.alternatives) {
      for (const [right, rightShare] of second.alternatives) {
        alternatives.set(`${left} ${right}`, leftShare * rightShare);
      }
    }
    return { weight: PAIR_WEIGHT * Math.min(first.weight, second.weight), alternatives };
  }

  // How much of the weight of a question a heading has, from 0 to 1.
  function shareIn(heading, words) {
    let matched = 0;
    let total = 0;
    for (const { weight, alternatives } of words) {
      matched += weight * Math.max(0, ...heading.map(term => alternatives.get(term) ?? 0));
      total += weight;
    }
    return total && matched / total;
  }

  // Whether one letter is added, missing or wrong, or two are swapped. Short words have too many such neighbours.
  function isTypo(typed, known) {
    if (typed.length < 5 || typed[0] !== known[0]) return false;
    let same = 0;
    while (same < typed.length && typed[same] === known[same]) same++;
    const left = typed.slice(same);
    const right = known.slice(same);
    const isSwapped = left[0] === right[1] && left[1] === right[0] && left.slice(2) === right.slice(2);
    return isSwapped || left.slice(1) === right || left === right.slice(1) || left.slice(1) === right.slice(1);
  }

  return { Index, termsOf };
})();
