package allocator

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Words returns the explanation in plain English, one sentence per line, for the command line, the
// dashboard and the debug header. perSecond formats a rate; if it is nil, rates are in units per
// second.
func (e Explanation) Words(perSecond func(Rate) string) []string {
	if perSecond == nil {
		perSecond = plainPerSecond
	}
	lines := []string{e.demandSentence(perSecond)}
	if e.Taken > 0 {
		lines = append(lines, fmt.Sprintf("It kept %s of its own base of %s; preemption by a higher class took %s that it needed.",
			perSecond(e.Kept), perSecond(e.Base), perSecond(e.Taken)))
	} else {
		lines = append(lines, fmt.Sprintf("It kept %s of its own base of %s.", perSecond(e.Kept), perSecond(e.Base)))
	}
	say := func(amount Rate, format string) {
		if amount > 0 {
			lines = append(lines, fmt.Sprintf(format, perSecond(amount)))
		}
	}
	if e.InClass >= Unit/1000 { // a smaller amount only comes from the rounding of demand
		say(e.InClass, "It got %s of the unused base of other locations in its class.")
	}
	lines = append(lines, flowSentences(perSecond, e.Borrowed, "It borrowed %s from class %s.")...)
	lines = append(lines, flowSentences(perSecond, e.Seized, "It took %s from class %s by preemption.")...)
	say(e.Insurance, "Insurance added %s above its demand.")
	say(e.Headroom, "Headroom that nobody asked for added %s.")
	say(e.Credits, "Credits added %s, because its class has lent more, or borrowed less, than others.")
	say(-e.Credits, "It gave %s of that to classes with more credits.")
	say(e.GivenInClass, "Of its unused base, %s went to other locations in its class.")
	for _, f := range e.Lent {
		if f.Class == e.Class { // the insurance is a separate class internally, but is reported as class 0
			lines = append(lines, fmt.Sprintf("Of its unused base, %s went to the insurance of its class.", perSecond(f.Amount)))
		} else {
			lines = append(lines, flowSentences(perSecond, []Flow{f}, "Of its unused base, %s was lent to class %s.")...)
		}
	}
	say(e.Yielded, "Of its unused base, %s went to a higher class by preemption.")
	say(e.Idle, "Of its unused base, %s went to the headroom of the class.")
	return append(lines, fmt.Sprintf("Its target is %s: %s", perSecond(e.Target), e.Reason.Words()))
}

func (e Explanation) demandSentence(perSecond func(Rate) string) string {
	asked := "It asked for " + perSecond(e.Demand)
	switch {
	case e.Asked > e.Demand:
		return fmt.Sprintf("%s; its floor raised that to %s.", asked, perSecond(e.Asked))
	case e.Asked < e.Demand:
		return fmt.Sprintf("%s; its cap cut that to %s.", asked, perSecond(e.Asked))
	default:
		return asked + "."
	}
}

func flowSentences(perSecond func(Rate) string, flows []Flow, format string) (lines []string) {
	for _, f := range flows {
		lines = append(lines, fmt.Sprintf(format, perSecond(f.Amount), cmp.Or(f.Name, strconv.Itoa(f.Class))))
	}
	return lines
}

// Words returns the reason as the end of an English sentence.
func (r Reason) Words() string {
	if int(r) >= len(reasonWords) {
		return "unknown reason " + strconv.Itoa(int(r)) + "."
	}
	return reasonWords[r]
}

var reasonWords = [...]string{
	DemandMet:          "all it asked for.",
	CapReached:         "no more, because its cap is reached.",
	BorrowLimitReached: "no more, because its class borrows all it may.",
	LendLimitReached:   "no more, because other classes may not lend what they have to spare.",
	BudgetUsed:         "no more, because all capacity that the live nodes share is in use.",
	Preempted:          "no more, because a higher class preempted its class.",
	Repaying:           "no more, because other classes have more credits.",
}

// plainPerSecond formats a rate in units per second for people: exactly below one
// unit, else to about four digits.
func plainPerSecond(r Rate) string {
	step := Rate(1)
	switch {
	case r >= 1000*Unit:
		step = Unit
	case r >= 10*Unit:
		step = Unit / 10
	case r >= Unit:
		step = Unit / 100
	}
	r += step / 2
	r -= r % step
	text := fmt.Sprintf("%d.%06d", r/Unit, r%Unit)
	return strings.TrimRight(strings.TrimRight(text, "0"), ".") + "/s"
}
