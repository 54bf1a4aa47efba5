package policy

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit/count"
)

const (
	// MaxClasses is the maximum number of classes of a limit.
	MaxClasses = count.MaxClasses
	// Whole is a reserve of 100 %.
	Whole = count.Whole
)

// Class is a part of each key's token bucket. A limit lists its classes in order of priority.
type Class struct {
	Name    string `json:"name"`
	Reserve int64  `json:"reserve"` // in millionths
	// Matches selects the class's requests. It is empty for the last class, which has all others.
	Matches []Match `json:"match,omitempty"`
}

// IsBucket reports whether the amount with the shortest period is a token bucket.
func (l *Limit) IsBucket() bool { return l.Burst > 0 || len(l.Classes) > 0 }

// Exceptions returns the exceptions of all of the limit's matches.
func (l *Limit) Exceptions() (all []Match) {
	for _, m := range l.Matches() {
		all = append(all, m.Except...)
	}
	return all
}

// AllMatches returns the conditions of the limit, of its exceptions and of its classes.
func (l *Limit) AllMatches() []Match {
	all := append(l.Matches(), l.Exceptions()...)
	for _, c := range l.Classes {
		all = append(all, c.Matches...)
	}
	return all
}

// DescribeClasses returns text such as "cleared 60% (cleared), other 40%", and "" without classes.
func (l *Limit) DescribeClasses() string {
	var words []string
	for _, c := range l.Classes {
		text := c.Name + " " + strconv.FormatFloat(float64(c.Reserve)*100/Whole, 'f', -1, 64) + "%"
		if len(c.Matches) > 0 {
			text += " (" + matchspec.DescribeAny(c.Matches) + ")"
		}
		words = append(words, text)
	}
	return strings.Join(words, ", ")
}

func (l *Limit) validateClasses() error {
	if len(l.Classes) == 0 {
		return nil
	}
	if l.Strict || l.Sliding || l.Concurrent > 0 || l.Ban > 0 || len(l.CountStatus) > 0 || l.CostOf != "" || l.OnlyCallers() {
		return errors.New("it has classes, and a setting that excludes them")
	}
	var sum int64
	for i, c := range l.Classes {
		repeated := slices.ContainsFunc(l.Classes[:i], func(earlier Class) bool { return earlier.Name == c.Name })
		if c.Name == "" || repeated || c.Reserve < 0 || c.Reserve > Whole || len(c.Matches) > MaxMatches || (len(c.Matches) == 0) != (i == len(l.Classes)-1) {
			return fmt.Errorf("its class %q is invalid", c.Name)
		}
		sum += c.Reserve
	}
	if len(l.Classes) > MaxClasses || sum != Whole {
		return errors.New("its classes are too many, or their reserves do not add up to the limit")
	}
	return nil
}
