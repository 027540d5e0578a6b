package jobweb

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// matchesAll reports whether each of the words is the beginning of a state of job, or a part of its name, its holder or a
// recorded error. The words must be results of foldText.
func matchesAll(job jobrecord.Status, words []string) bool {
	if len(words) == 0 {
		return true
	}
	states, text := searchedStates(job), searchedText(job)
	for _, word := range words {
		beginsState := slices.ContainsFunc(states, func(state string) bool { return strings.HasPrefix(state, word) })
		if !beginsState && !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

func searchedStates(job jobrecord.Status) []string {
	states := append([]string{job.State}, job.Problems...)
	if countUnfinished(job) > 0 {
		states = append(states, jobstatus.ProblemUnfinished)
	}
	return states
}

func searchedText(job jobrecord.Status) string {
	texts := []string{job.Name, job.Holder}
	if job.LastFailure != nil {
		texts = append(texts, job.LastFailure.Error)
	}
	for _, run := range job.Recent {
		texts = append(texts, run.Error)
	}
	return foldText(strings.Join(texts, "\n"))
}

// baseLetters spells the Latin letters that Unicode does not decompose, and the Greek sigma at the end of a word. Package
// x/text/search knows them too, but it would add six packages and their tables to every service that embeds a node, and the
// status page searches leases in the browser.
var baseLetters = strings.NewReplacer("ß", "ss", "æ", "ae", "œ", "oe", "ø", "o", "ł", "l", "đ", "d", "ħ", "h", "ı", "i", "ς", "σ")

// foldText removes the case and the accents of text, as fold in page/words.js does.
func foldText(text string) string {
	return baseLetters.Replace(strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFD.String(text)))
}
