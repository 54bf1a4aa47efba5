#!/usr/bin/env bash
# Fails when a shipped source names a release or speaks of earlier ones. Code describes a format as it is. Only
# internal/migrate and one file of constants may say which release wrote or needs it.
set -euo pipefail
cd "$(dirname "$0")/.."

commits=$(cut -c1-7 .ci/released | paste -sd'|')
age='older|earlier|previous|former|prior'
# A comment may break its line between the two words.
next_word='\s+((//|--|#|\*)\s*)?'
pattern="\bv0\.[1-9]\d*(\.\d+)?\b|\b($commits)|(?i:\b($age|old|last)${next_word}releases?\b|\b($age)${next_word}versions? of subak)"

# shellcheck disable=SC2016 # the variables are Perl's
found=$(git ls-files -z -- '*.go' '*.lua' '*.tmpl' '*.tpl' '*.js' '*.mjs' '*.ts' '*.py' '*.html' '*.css' '*.vcl' \
    ':!*_test.go' ':!*/testdata/*' ':!testbed' ':!internal/migrate' ':!internal/base/protocol/lastrelease.go' |
    PATTERN=$pattern xargs -0 perl -0777 -ne 'while (/$ENV{PATTERN}/g) { printf "%s:%d: %s\n", $ARGV, 1 + ($` =~ tr/\n//), $& =~ s/\s+/ /gr }')
if [[ -n $found ]]; then
    echo "$found"
    echo "lint-releases: FAILED, describe the code as it is, or move it to internal/migrate"
    exit 1
fi
echo "lint-releases: ok"
