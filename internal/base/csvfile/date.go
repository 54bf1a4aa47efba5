package csvfile

import (
	"regexp"
	"strings"
	"time"
)

// form is a kind of timestamp. Timestamps of different forms cannot be compared.
type form string

const (
	plainNumber form = "a number"
	zonedDate   form = "a date with a time zone"
	localDate   form = "a date without a time zone"
	timeOfDay   form = "a time of day without a date"
)

// The orders in which a date such as 03/11/26 can be read.
const (
	dayFirst = iota
	monthFirst
	yearFirst
	orders
)

// parsedTime is a timestamp in seconds, under each possible order of day, month and year.
type parsedTime struct {
	at    [orders]Number
	valid [orders]bool
}

func unambiguous(n Number) parsedTime {
	return parsedTime{[orders]Number{n, n, n}, [orders]bool{true, true, true}}
}

func seconds(t time.Time) Number { return Number{t.Unix(), int64(t.Nanosecond())} }

var (
	// dateParts splits a timestamp into date, time of day and zone. Web server logs put a colon
	// after the date.
	dateParts = regexp.MustCompile(`^(?:(.*?)[T :])??(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[AP]M)?) ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?(?: UTC)?$`)
	weekday   = regexp.MustCompile(`^(MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*`)
)

// parseDate reads a date, a time of day or both. The form is empty for other text.
func parseDate(text string) (parsedTime, form) {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return unambiguous(seconds(t)), zonedDate
	}
	if t, err := time.Parse(time.DateTime, text); err == nil {
		return unambiguous(seconds(t)), localDate
	}
	date := strings.ToUpper(strings.Map(plainRune, text))
	clock := "0:00"
	zone := ""
	if m := dateParts.FindStringSubmatch(date); m != nil {
		date = m[1]
		clock = m[2]
		zone = m[3]
	}
	since, ok := sinceMidnight(clock, zone)
	switch {
	case !ok || text == "":
		return parsedTime{}, ""
	case date == "":
		return unambiguous(seconds(time.Unix(0, 0).Add(since))), timeOfDay
	}
	switch m := onDay(date, since); {
	case m.valid == [orders]bool{}:
		return m, ""
	case zone == "":
		return m, localDate
	default:
		return m, zonedDate
	}
}

// sinceMidnight is a time of day as the time since midnight UTC.
func sinceMidnight(clock, zone string) (time.Duration, bool) {
	if zone == "" || zone == "UTC" || zone == "GMT" {
		zone = "Z"
	}
	t, clockOK := parseAny(strings.ReplaceAll(clock, " ", ""), "15:04:05", "15:04", "3:04:05PM", "3:04PM")
	midnight, zoneOK := parseAny(zone, "Z07:00", "Z0700", "Z07")
	_, offset := midnight.Zone()
	return t.Sub(time.Date(0, 1, 1, 0, 0, offset, 0, time.UTC)), clockOK && zoneOK
}

func onDay(date string, since time.Duration) (m parsedTime) {
	date = weekday.ReplaceAllString(date, "")
	date = strings.Join(strings.FieldsFunc(date, func(r rune) bool { return strings.ContainsRune(" ,./-年月日", r) }), " ")
	if t, ok := parseAny(date, "2006 1 2", "2 Jan 2006", "Jan 2 2006", "2 January 2006", "January 2 2006", "2 Jan 06"); ok {
		return unambiguous(seconds(t.Add(since)))
	}
	for order, layouts := range [orders][]string{dayFirst: {"2 1 2006", "2 1 06"}, monthFirst: {"1 2 2006", "1 2 06"}, yearFirst: {"06 01 02"}} {
		t, ok := parseAny(date, layouts...)
		m.at[order], m.valid[order] = seconds(t.Add(since)), ok
	}
	return m
}

func parseAny(text string, layouts ...string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, time.UTC); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}
