// Package migrate reads the stored forms that no release writes any more. Data that any release has
// stored must open, whole, so nothing here is ever deleted.
//
// The code that loads the data calls a function of this package, and from then on has only the current
// form. Each function names the releases that wrote its input.
//
//	epoch.go   the notes of config epochs
//	usage.go   the tenants' usage that was counted only in CSV files
//	journal/   the history of changes; a package of its own, because it needs the admin API's types
//
// All functions are pure, and no input causes a panic.
package migrate
