#!/usr/bin/env bash
# Fails when a file refers to something that a reader of the repository does not have:
# a page or heading that does not exist, or a numbered item of some outside list.
# Public papers, specifications and URLs are fine.
set -euo pipefail
cd "$(dirname "$0")/.."

# Pages that a command writes.
generated='report.md|NOTES.md'

numbered_items() {
    git grep -nIE '\b([Tt]raps? [0-9]|[Ll]essons? [A-Z]?[0-9]|[Ii]ssue #?[0-9]{1,2}\b)|(^|[^%[:alnum:]_])[LEO][0-9]{1,2}\b' -- ':!*.sum' ':!*.svg' || true
}

# anchors FILE...: the link targets that Markdown makes of their headings.
anchors() {
    sed -nE 's/^#+ +//p' "$@" | tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-'
}

missing_pages() {
    git grep -nIoE '[A-Za-z0-9_./:-]*[A-Za-z0-9]\.md\b(#[a-z0-9_-]+)?' -- ':!*_test.go' |
        while IFS=: read -r file line cited; do
            name=${cited##*/}
            page=${name%#*}
            [[ $cited == *://* || $page =~ ^($generated)$ ]] && continue
            mapfile -t pages < <(git ls-files "$page" "*/$page")
            if ((${#pages[@]} == 0)); then
                echo "$file:$line: there is no page $page"
            elif [[ $name == *#* ]] && ! grep -qxF -- "${name#*#}" <(anchors "${pages[@]}"); then
                echo "$file:$line: there is no heading $name"
            fi
        done
}

found=$(numbered_items && missing_pages)
if [[ -n $found ]]; then
    echo "$found"
    echo "citations: FAILED, state the fact in place or link to a page in docs/"
    exit 1
fi
echo "citations: ok"
