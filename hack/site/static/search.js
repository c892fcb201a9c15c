// Searches the passages from hack/site/passages.py, and shows the best ones of each page.
//
// Sphinx's own search needs every word of a question on the page, and doesn't rank the pages that it finds.
// This one ranks with BM25F (Robertson and Zaragoza, "The Probabilistic Relevance Framework", 2009).
// `Stemmer` comes from Sphinx's language_data.js.
"use strict";

const MAX_RESULTS = 20;
const MAX_RESULTS_PER_PAGE = 2;
const EXCERPT_WORDS = 40;
const SATURATION = 1.2; // BM25's k1
const LENGTH_PENALTY = 0.6; // BM25's b
const TYPICAL_LENGTH = 80; // words in a passage
const HEADING_WEIGHT = 4;
const TITLE_WEIGHT = 2;
const LINK_WEIGHT = 1.5;
const PHRASE_WEIGHT = 0.3;
const HEADING_BONUS = 0.4; // if the query has all of a heading's terms
const ENTRY_WEIGHT = 0.8;
// The first match applies. Guides come first, and pages for contributors last.
const PAGE_WEIGHTS = [
  [/^docs\/(tasks\/|concepts)/, 1.15],
  [/decisions|model|glossary|architecture|stored-format|CONTRIBUTING|RELEASING/, 0.5],
  [/^docs\/(gardener|reference\/(fields|commands))\/|^CHANGELOG/, 0.8],
  [/^/, 1],
];
// Sphinx's list also has words that matter here, such as "down", "off" and "more".
const STOP_WORDS = new Set(
  `a about am an and any are as at be been by can could did do does for from get has have how i if in into is it its me
  much my of on or our s should so t that the their them there they this to us was we what when where which will with
  would you your why happen happens don doesn isn`.split(/\s+/),
);
// The docs use one word for each concept. These are the other words that readers search for.
const SYNONYMS = {
  alert: "notify notification",
  argo: "argocd",
  bill: "invoice chargeback showback",
  borrow: "lend loan",
  carry: "roll rollover",
  child: "sub hierarchy hierarchical nested",
  correct: "fix",
  cost: "spend money",
  credit: "refund",
  csv: "excel spreadsheet",
  currency: "euro dollar usd",
  divide: "split delegate",
  evict: "kill",
  exclude: "exempt skip",
  join: "add",
  more: "increase raise extra",
  notify: "alert email slack warned",
  off: "disable",
  outage: "down downtime unavailable",
  price: "rate discount",
  reach: "unreachable offline disconnected",
  refuse: "reject deny block forbidden",
  remaining: "left",
  renew: "reset rotate",
  restore: "recover recovery",
  retention: "retain kept history",
  role: "rbac permission access",
  several: "multi multiple",
  sign: "login",
  spent: "exhausted exceeded overspend",
  unspent: "unused",
};

const stemmer = new Stemmer();
const stems = new Map();

function stem(word) {
  // The stemmer takes "CPUs" and "GPUs" for singulars, like "status".
  if (!stems.has(word)) stems.set(word, stemmer.stemWord(word.replace(/pus$/, "pu")));
  return stems.get(word);
}

function termsOf(text) {
  const words = text.toLowerCase().match(/[a-z0-9]+/g) ?? [];
  return words.filter((word) => !STOP_WORDS.has(word)).map(stem);
}

// Returns a term together with the docs' own terms for it.
function withSynonyms(term) {
  const words = Object.keys(SYNONYMS).filter((word) => termsOf(SYNONYMS[word]).includes(term));
  return [term, ...words.map(stem)];
}

// Counts how often a phrase occurs in a list of terms. The phrase has a list of alternatives for each position.
function count(phrase, terms) {
  return terms.filter((_, start) => phrase.every((choices, offset) => choices.includes(terms[start + offset]))).length;
}

// Returns each passage's score for the query's terms, and for its pairs of adjacent terms.
function textScores(terms) {
  const fields = PASSAGES.map(({ title, heading, links, text }) => [title, heading, links, text].map(termsOf));
  const scores = PASSAGES.map(() => 0);
  const pairs = terms.slice(1).map((term, index) => [terms[index], term]);
  for (const phrase of [...terms.map((term) => [term]), ...pairs]) {
    const frequencies = fields.map(
      ([title, heading, links, text]) =>
        TITLE_WEIGHT * count(phrase, title) +
        HEADING_WEIGHT * count(phrase, heading) +
        LINK_WEIGHT * count(phrase, links) +
        count(phrase, text) / (1 - LENGTH_PENALTY + (LENGTH_PENALTY * text.length) / TYPICAL_LENGTH),
    );
    const rarity = Math.log(1 + PASSAGES.length / (1 + frequencies.filter(Boolean).length));
    const weight = phrase.length > 1 ? PHRASE_WEIGHT * rarity : rarity;
    frequencies.forEach((frequency, index) => (scores[index] += (weight * frequency) / (SATURATION + frequency)));
  }
  const wanted = new Set(terms.flat());
  return fields.map(([, heading], index) => {
    // A heading of one word says little about what a longer question is after.
    const share = heading.filter((term) => wanted.has(term)).length / Math.max(heading.length, 2);
    return scores[index] * (1 + HEADING_BONUS * share);
  });
}

// Returns whether the query is a page's title, or an entry's name. For a field, the end of its path is enough.
function isNamed({ title, anchor, names = [] }, query) {
  const path = (name) => `.${name.toLowerCase().replace(/^-+|\[\]|\.\*/g, "")}`;
  if (!anchor) return title.toLowerCase() === query.toLowerCase();
  const candidates = query.startsWith("-") ? names.filter((name) => name.startsWith("-")) : names;
  return candidates.some((name) => (path(title) + path(name)).endsWith(path(query)));
}

function search(query) {
  const scores = textScores(termsOf(query).map(withSynonyms));
  const ranked = PASSAGES.map((passage, index) => {
    const [, pageWeight] = PAGE_WEIGHTS.find(([pattern]) => pattern.test(passage.page));
    return { ...passage, score: scores[index] * pageWeight * (passage.names ? ENTRY_WEIGHT : 1) };
  }).sort((first, second) => second.score - first.score);
  const matching = bestOfEachPage(ranked.filter((passage) => passage.score));
  // The shortest path is usually the field that people set, and the longer ones are copies of it.
  const pathLength = ({ title, heading }) => title.length + heading.length;
  const named = ranked.filter((passage) => isNamed(passage, query));
  named.sort((first, second) => pathLength(first) - pathLength(second));
  // A plain word, such as "budget", can mean a subject as well as a field.
  const isPlainWord = /^[A-Za-z][a-z]*$/.test(query);
  const leading = isPlainWord ? [...matching.slice(0, 2), ...named.slice(0, 3)] : named;
  return bestOfEachPage([...leading, ...matching]).slice(0, MAX_RESULTS);
}

function bestOfEachPage(passages) {
  const counts = new Map();
  return [...new Set(passages)].filter(({ page }) => {
    counts.set(page, (counts.get(page) ?? 0) + 1);
    return counts.get(page) <= MAX_RESULTS_PER_PAGE;
  });
}

function element(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

// Returns a paragraph with the part of a text that has the most of these terms.
function excerpt(text, terms) {
  const words = text.split(" ");
  const hits = words.map((word) => termsOf(word).find((term) => terms.includes(term)));
  const variety = hits.map((_, start) => {
    const beginsSentence = start === 0 || /[.:]$/.test(words[start - 1]);
    return beginsSentence ? new Set(hits.slice(start, start + EXCERPT_WORDS).filter(Boolean)).size : 0;
  });
  const start = variety.indexOf(Math.max(...variety));
  const end = start + EXCERPT_WORDS;
  const marked = words.map((word, index) => [hits[index] ? element("strong", {}, word) : word, " "]);
  return element("p", {}, ...marked.slice(start, end).flat(), end < words.length ? "…" : "");
}

function showResults(query) {
  const items = search(query).map(({ page, title, anchor, heading, text }) => {
    const href = anchor ? `${page}.html#${anchor}` : `${page}.html`;
    const link = element("a", { href }, anchor ? `${title} › ${heading}` : title);
    return element("li", {}, link, excerpt(text, termsOf(query).flatMap(withSynonyms)));
  });
  document.querySelector("input[name=q]").value = query;
  document.querySelector("#search-results ul").replaceChildren(...items);
  document.querySelector("#search-results p").textContent = `${items.length ? "Best" : "No"} results for “${query}”`;
}

const asked = new URLSearchParams(location.search).get("q")?.trim();
if (asked) showResults(asked);
