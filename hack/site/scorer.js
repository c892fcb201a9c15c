// Ranks search results. Sphinx gives a match in any heading the same score, and breaks ties alphabetically.
// This prefers matches in a page's title, then guides, and puts the pages for contributors last.
var Scorer = {
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,

  score([page, title, anchor, , score]) {
    if (/^docs\/(decisions|model|code-glossary)\b/.test(page)) return score / 10;
    const words = new URLSearchParams(location.search).get("q").toLowerCase().trim().split(/\s+/);
    const isInTitle = !anchor && words.every((word) => title.toLowerCase().includes(word));
    const isGuide = page.startsWith("docs/tasks/");
    // The shorter a title is, the more the page is about the words in it.
    return score + (isInTitle ? 10 + 1 / title.length : 0) + (isGuide ? 2 : 0);
  },
};
