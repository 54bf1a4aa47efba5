package overview

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// nameLength is enough for any host name, and headlineNameLength for a phone's first screen.
	nameLength, headlineNameLength = 255, 48
	namesShown                     = 4
)

// shorten cuts text to at most length characters.
func shorten(text string, length int) string {
	if utf8.RuneCountInString(text) <= length {
		return text
	}
	return string([]rune(text)[:length-1]) + "…"
}

// shortenName is like shorten, but drops the middle, because similar names mostly differ at an end.
func shortenName(name string, length int) string {
	letters := []rune(name)
	if len(letters) <= length {
		return name
	}
	return string(letters[:length/2]) + "…" + string(letters[len(letters)-(length-1)/2:])
}

// printable makes a name that a client has chosen safe for a terminal and for the text around it.
func printable(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '□'
	}, shortenName(name, nameLength))
}

var plainWord = regexp.MustCompile(`^[\w./][\w./:-]*$`)

// command joins the words of a command line. It quotes what a shell would interpret, because
// callers of the limit API choose the names of their limits.
func command(verb string, arguments ...string) string {
	for _, word := range arguments {
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(printable(word), "'", `'\''`) + "'"
		}
		verb += " " + word
	}
	return verb
}

// rateWords writes a rate without the digits that only change from one second to the next.
func rateWords(x float64, unit string) string {
	perPeriod := api.PerPeriod(1, unit)
	switch shown := x * perPeriod; {
	case shown >= 10:
		x = math.Round(shown) / perPeriod
	case shown > 0:
		x = max(math.Round(10*shown), 1) / 10 / perPeriod
	}
	return api.RateWords(x, unit)
}

// percentWords writes 0 % and 100 % only for exactly that.
func percentWords(part float64) string {
	switch {
	case part >= 1:
		return "100 %"
	case part < 0.01:
		return "under 1 %"
	}
	return fmt.Sprintf("%.0f %%", min(99, 100*part))
}

func agoWords(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s ago", max(d, 0).Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min ago", d.Minutes())
	}
	return fmt.Sprintf("%.0f h ago", d.Hours())
}

func someOf(names []string, shown int) api.Some {
	return api.Some{Count: len(names), Names: names[:min(len(names), shown)]}
}

func listWords(names []string) string { return someOf(names, namesShown).String() }

// byCount returns one if n is 1, and otherwise several.
func byCount(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

func countWords(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, byCount(n, noun, noun+"s"))
}

func capitalized(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + text[size:]
}

// sentence ends text with a full stop.
func sentence(text string) string {
	if text == "" || strings.HasSuffix(text, "?") {
		return text
	}
	return strings.TrimSuffix(text, ".") + "."
}

// remedyOf returns the advice of a fault.
func remedyOf(f fault.Fault) api.Remedy {
	switch {
	case f.Command != "":
		return api.Remedy{Advice: capitalized(f.Fix) + ":", Command: f.Command}
	case f.Fix != "":
		return api.Remedy{Advice: sentence("Fix: " + f.Fix)}
	}
	return api.Remedy{}
}

const repeatsWords = "nginx and HAProxy repeat a key's refusal for up to a second, which is not counted."

// nodesWords names the nodes that a figure includes.
func nodesWords(included, missing int) string {
	switch {
	case missing > 0:
		return fmt.Sprintf("%d of the %d nodes", included, included+missing)
	case included > 1:
		return fmt.Sprintf("the %d nodes together", included)
	}
	return "this node"
}
