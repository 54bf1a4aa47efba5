// Package config loads a node's configuration from YAML files, the environment and command-line
// flags, and validates it.
//
// Package yamlfile does the decoding. The result is converted into the cluster-wide epoch.Document
// and into the settings of each frontend (HTTP listener or Envoy service).
//
// # Files
//
//   - types*.go: the schema. Its field comments generate docs/reference/configuration.md.
//   - load.go, change.go: loading a node's configuration, and a change to a running cluster.
//   - check*.go: validation errors.
//   - lint*.go: errors for limits that can never apply, and warnings about settings that are ineffective.
//   - warn*.go: warnings about settings that are risky.
//   - misspelled.go, foreign.go: fixes for the patterns and fields of other rate limiters.
//   - units.go, spelling.go, keys_amount.go: parsers for rates, percentages and sizes.
//   - document.go, specs.go, gates.go, envoys.go: conversion for other packages.
//   - summary*.go, print.go: the output of subak config check and subak config print.
//
// # Precedence
//
// The structs are the schema, so a new struct field is immediately available in the file, in the
// environment and as a flag. Flags override the environment, which overrides the files. A later
// file overrides an earlier one. Defaults come from struct tags.
//
// The path of a field outside a list determines its other names: gossip.listen is
// SUBAK_GOSSIP_LISTEN and --gossip-listen. A flag struct tag overrides that, as for node.name:
// SUBAK_NODE and --node. Lists are comma-separated in variables and flags. Secrets have no flag,
// because flags are visible in ps. A field with the tag flag:"-", or in a section that is a pointer,
// has neither a flag nor a variable. The help of subak run must name each field without a flag.
//
// # Errors
//
// Loading reports all errors, not only the first. Each [Fault] carries the file and line (or the
// variable or flag), the field's path, the problem and the fix. Unknown fields are errors, because
// a typo in a rate limiter's file must not mean "no limit".
//
// # Units
//
// Rates become [allocator.Rate] micro-units per second, percentages become parts per million, and
// durations become [time.Duration]. All are parsed as exact decimals, never through floating point.
//
// # Concurrency
//
// A loaded [Config] is immutable, and may be read from any goroutine.
package config
