package jobweb

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// matchesQuery reports whether query is the state or a problem of job, or a part of its name, its holder or a recorded
// error. query must be a result of foldText.
func matchesQuery(job jobrecord.Status, query string) bool {
	if query == "" || jobrecord.HasState(job, query) {
		return true
	}
	contains := func(text string) bool { return strings.Contains(foldText(text), query) }
	return contains(job.Name) || contains(job.Holder) || (job.LastFailure != nil && contains(job.LastFailure.Error)) ||
		slices.ContainsFunc(job.Recent, func(r jobrecord.Result) bool { return contains(r.Error) })
}

// baseLetters spells the Latin letters that Unicode does not decompose. Package x/text/search knows them too, but it would
// add six packages and their tables to every service that embeds a node, and the status page searches leases in the browser.
var baseLetters = strings.NewReplacer("ß", "ss", "æ", "ae", "œ", "oe", "ø", "o", "ł", "l", "đ", "d", "ħ", "h", "ı", "i")

// foldText removes the case and the accents of text, as fold in page/words.js does.
func foldText(text string) string {
	return baseLetters.Replace(strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFD.String(text)))
}
