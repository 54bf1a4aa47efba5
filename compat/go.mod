// Deprecated: import github.com/subak-io/subak. See docs/reference/library.md.
module subak

go 1.26.0

// github.com/subak-io/subak is not required here on purpose. The aliases fit every
// version of it, so go mod tidy in the user's module picks the latest one, or the one
// that the user's replace line names. In this directory go.work supplies it.
