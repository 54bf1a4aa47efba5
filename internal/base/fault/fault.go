// Package fault describes a problem of a running node in parts, so that each view can arrange the
// parts without parsing a message.
//
// The zero [Fault] means that nothing is wrong. Faults are values, and nodes of different releases
// exchange their JSON.
package fault

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Fault says what is wrong, and what to do about it. Its wording may change between releases.
type Fault struct {
	// ID is equal at nodes that have the same problem. It is needed only if What is not, because it has a
	// time, a count or something else of one node.
	ID   string `json:"id,omitempty"`
	What string `json:"what"`
	// Fix is absent if What includes it, or if there is none.
	Fix string `json:"fix,omitempty"`
	// Command carries out Fix.
	Command string `json:"command,omitempty"`
	// IfGone is the advice for the case that the unreachable nodes named in What will not return.
	IfGone string `json:"if_gone,omitempty"`
}

// Repair introduces [Fault].IfGone in a message.
const Repair = "If they run, repair the network. "

// New returns a fault without a fix.
func New(format string, args ...any) Fault { return Fault{What: fmt.Sprintf(format, args...)} }

// WithFix returns f with a fix.
func (f Fault) WithFix(format string, args ...any) Fault {
	f.Fix = fmt.Sprintf(format, args...)
	return f
}

// WithID returns f with an ID.
func (f Fault) WithID(id string) Fault {
	f.ID = id
	return f
}

// WithPrefix returns f with a text before What. The text must be equal at nodes that have the same problem,
// unless the caller sets another ID.
func (f Fault) WithPrefix(format string, args ...any) Fault {
	text := fmt.Sprintf(format, args...)
	if f.ID != "" {
		f.ID = text + f.ID
	}
	f.What = text + f.What
	return f
}

// WithSuffix returns f with a text at the end of its message.
func (f Fault) WithSuffix(text string) Fault {
	if text == "" {
		return f
	}
	return Fault{ID: f.ID, What: f.String() + text}
}

// IsZero reports whether nothing is wrong.
func (f Fault) IsZero() bool { return f == Fault{} }

// Identity is equal for the faults of nodes that have the same problem.
func (f Fault) Identity() string { return cmp.Or(f.ID, f.What) }

// String returns the entire message.
func (f Fault) String() string {
	text := f.What
	if f.Fix != "" {
		text += "; fix: " + f.Fix
	}
	if f.Command != "" {
		text += ": " + f.Command
	}
	if f.IfGone != "" {
		text += " " + Repair + f.IfGone
	}
	return text
}

// Join makes one fault of up to five, and counts the rest. Only the last one's fix stays separate, and
// only if no other has a fix, because it would seem to be the fix of them all.
func Join(separator string, faults []Fault) Fault {
	const shown = 5
	if len(faults) == 0 {
		return Fault{}
	}
	var texts, ids []string
	var fixes int
	for _, f := range faults[:min(len(faults), shown)] {
		texts, ids = append(texts, f.String()), append(ids, f.Identity())
		if f.Fix != "" {
			fixes++
		}
	}
	joined := faults[len(faults)-1]
	switch {
	case len(faults) == 1:
		return joined
	case len(faults) > shown:
		joined, texts = Fault{}, append(texts, fmt.Sprintf("and %d more", len(faults)-shown))
	case fixes == 1 && joined.Fix != "":
		texts[len(texts)-1] = joined.What
	default:
		joined = Fault{}
	}
	joined.ID, joined.What = strings.Join(ids, separator), strings.Join(texts, separator)
	return joined
}

// Whole returns a fault for each message, which includes its fix if it has one.
func Whole(messages []string) (faults []Fault) {
	for _, text := range messages {
		faults = append(faults, Fault{What: text})
	}
	return faults
}

// Strings returns the faults' messages.
func Strings(faults []Fault) (messages []string) {
	for _, f := range faults {
		messages = append(messages, f.String())
	}
	return messages
}

// Err returns an error with f's message, from which [Of] recovers f.
func (f Fault) Err() error { return faultError{fault: f} }

// Wrap returns err with a fix.
func Wrap(err error, fix string) error { return faultError{Fault{What: err.Error(), Fix: fix}, err} }

type faultError struct {
	fault Fault
	cause error // may be nil
}

func (e faultError) Error() string { return e.fault.String() }
func (e faultError) Unwrap() error { return e.cause }

// Of returns the fault with err's message. It has a separate fix if the message ends with that of an error
// from [Fault.Err] or [Wrap].
func Of(err error) Fault {
	if cause, ok := errors.AsType[faultError](err); ok {
		if context, ok := strings.CutSuffix(err.Error(), cause.Error()); ok {
			return cause.fault.WithPrefix("%s", context)
		}
	}
	return Fault{What: err.Error()}
}
