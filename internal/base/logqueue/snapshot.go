package logqueue

import (
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
)

// snapshot returns an attribute that shares no memory that the caller may change once it has logged.
// Errors are taken to be immutable, and keep their types because handlers treat them specially.
func snapshot(a slog.Attr) slog.Attr {
	a.Value = a.Value.Resolve()
	switch a.Value.Kind() {
	case slog.KindGroup:
		a.Value = slog.GroupValue(snapshots(a.Value.Group())...)
	case slog.KindAny:
		a.Value = slog.AnyValue(copyOf(a.Value.Any()))
	}
	return a
}

func snapshots(attrs []slog.Attr) []slog.Attr {
	copies := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		copies[i] = snapshot(a)
	}
	return copies
}

func copyOf(value any) any {
	switch v := value.(type) {
	case nil, error:
		return v
	case []byte:
		return slices.Clone(v)
	case []string:
		return slices.Clone(v)
	}
	if v := reflect.ValueOf(value); v.Kind() == reflect.Pointer && v.IsNil() { // its methods may panic
		return nil
	}
	return format(value)
}

// formatted is a value in the two forms that slog's own handlers would write.
type formatted struct {
	text string
	json []byte
}

func format(value any) formatted {
	f := formatted{text: fmt.Sprintf("%+v", value)}
	if m, ok := value.(encoding.TextMarshaler); ok {
		if text, err := m.MarshalText(); err == nil {
			f.text = string(text)
		}
	}
	var err error
	if f.json, err = json.Marshal(value); err != nil {
		f.json, _ = json.Marshal(f.text) // a string cannot fail
	}
	return f
}

func (f formatted) String() string               { return f.text }
func (f formatted) MarshalJSON() ([]byte, error) { return f.json, nil }
