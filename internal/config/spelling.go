package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// These patterns match the ways in which people and other rate limiters write a rate.
var (
	perWord     = regexp.MustCompile(`(?i)/|\s(?:per|an?|each|every)\s`)
	shortRate   = regexp.MustCompile(`(?i)^(.*)([rqbt])p([smhd])$`) // rps, qpm, Mbps, TPM
	requestWord = regexp.MustCompile(`(?i)(r|reqs?|requests?)$`)
	periodWords = regexp.MustCompile(`^([1-9]\d{0,7})?\s*(\D+)$`) // with \pL, the compiled pattern takes 120 kB

	groupedDigits = regexp.MustCompile(`^\s*\d+(\.\d+\.|[\pZ_'’])\d`)
)

// cutRate splits a rate into its amount and its period.
func cutRate(s string) (amount, period string, ok bool) {
	if at := perWord.FindStringIndex(s); at != nil {
		return s[:at[0]], s[at[1]:], true
	}
	m := shortRate.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return "", "", false
	}
	unit := "r"
	switch {
	case strings.EqualFold(m[2]+m[3], "ts"): // ambiguous: TPS may mean transactions or tokens
		return "", "", false
	case strings.EqualFold(m[2], "t"):
		unit = " tokens"
	case m[2] == "b":
		unit = "bit"
	case strings.HasSuffix(m[0], "Bps"):
		unit = "B"
	case m[2] == "B":
		unit = "b" // MBPS may mean bits or bytes, so it is rejected like Mb/s
	}
	return m[1] + unit, strings.ToLower(m[3]), true
}

// periodSeconds reads a period such as s, minute or 10s.
func periodSeconds(words string) (seconds int64, ok bool) {
	m := periodWords.FindStringSubmatch(words)
	if m == nil || m[2] == "M" { // M is ambiguous between minute and month
		return 0, false
	}
	n, _ := strconv.ParseInt(cmp.Or(m[1], "1"), 10, 64) // at most eight digits, for a year in seconds
	switch strings.ToLower(m[2]) {
	case "s", "sec", "secs", "second", "seconds":
		return n, true
	case "m", "min", "mins", "minute", "minutes":
		return n * 60, true
	case "h", "hr", "hrs", "hour", "hours":
		return n * 3600, n < 100_000
	case "d", "day", "days":
		return n * 86400, n < 100_000 // more would overflow a time.Duration
	}
	return 0, false
}

// checkSeparators rejects a rate whose value depends on the locale. 1.500/s is accepted as 1.5,
// with a warning from the decoder, because format 1 defines it so.
func checkSeparators(s string) error {
	small, large, two := yamlfile.TwoReadings(s)
	switch comma := strings.Contains(s, ","); {
	case two && comma:
		return yamlfile.Wrong(fmt.Sprintf("%q may mean %s or %s", s, small, large), "write the one that you mean")
	case comma:
		return errComma(s)
	case groupedDigits.MatchString(s):
		return yamlfile.Wrong(fmt.Sprintf("%q has a separator between its digits", s), "write the digits together, such as 20000/s, or 20k/s")
	}
	return nil
}

func errComma(s string) error {
	return yamlfile.Wrong(fmt.Sprintf("%q has a comma", s), "write decimals with a point and thousands without a separator, such as 1500.5")
}
