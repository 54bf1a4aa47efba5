package parts

import "time"

// Interval is a span of wall clock time. A zero From or To is unknown.
type Interval struct{ From, To time.Time }

// SoFar returns the part of a month that has passed.
func (b *Store) SoFar(now time.Time, month string) Interval {
	start, end := b.Window(month)
	whole := Interval{start.UTC(), end.UTC()}
	return Interval{whole.From, whole.clamp(ceilSecond(now))}
}

func ceilSecond(t time.Time) time.Time { return t.Add(time.Second - 1).Truncate(time.Second) }

func (i Interval) clamp(t time.Time) time.Time {
	if t.Before(i.From) {
		return i.From
	}
	if t.After(i.To) {
		return i.To
	}
	return t.UTC()
}

// within widens an interval to whole seconds, and cuts it to the bounds.
func (i Interval) within(bounds Interval) Interval {
	if i.To.IsZero() {
		i.To = bounds.To
	}
	return Interval{bounds.clamp(i.From.Truncate(time.Second)), bounds.clamp(ceilSecond(i.To))}
}
