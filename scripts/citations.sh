#!/usr/bin/env bash
# Checks the docs. Fails when a file refers to something that a reader of the repository does
# not have: a page, file or heading that does not exist, or a numbered item of some outside list.
# Public papers, specifications and URLs are fine.
set -euo pipefail
cd "$(dirname "$0")/.."

# Pages that a command writes, or that a package installs.
generated='report.md|summary.md|NOTES.md|install.md'

numbered_items() {
    git grep -nIE '\b([Tt]raps? [0-9]|[Ll]essons? [A-Z]?[0-9]|[Ii]ssue #?[0-9]{1,2}\b)|(^|[^%[:alnum:]_])[LEO][0-9]{1,2}\b' -- ':!*.sum' ':!*.svg' || true
}

# anchors FILE: the link targets that Markdown makes of its headings.
anchors() {
    sed -nE '/^```/,/^```/d; s/^#+ +//p' "$1" | tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-'
}

# check WHERE PATH[#HEADING]
check() {
    local path=${2%#*}
    if [[ ! -e $path ]]; then
        echo "$1: there is no $path"
    elif [[ $2 == *#* ]] && ! grep -qxF -- "${2#*#}" <(anchors "$path"); then
        echo "$1: there is no heading $2"
    fi
}

# A link in Markdown starts from its page.
broken_links() {
    git grep -nIoE '\]\([^): ]+\)' -- '*.md' ':!*/testdata/*' |
        while IFS=: read -r file line link; do
            link=${link:2:-1}
            link=${link//[<>]/}
            [[ $link == \#* ]] && link=${file##*/}$link
            check "$file:$line" "$(dirname "$file")/$link"
        done
}

# Other text names a page from the top of the repository. The links that the generator of the
# reference writes are checked in its pages. A lock file names the files of other packages, and frozen data the
# pages of its release.
missing_pages() {
    { git grep -nIoE '[A-Za-z0-9_./:-]*[A-Za-z0-9]\.md\b(#[a-z0-9_-]+)?' -- ':!*.md' ':!*_test.go' ':!*/package-lock.json' ':!cmd/internal/reference' ':!testbed/frozen/testdata'
      git grep -nIoP '(?<![\w./])docs/[\w./-]+\.md\b(#[a-z0-9_-]+)?' -- '*.md' '*_test.go'; } |
        while IFS=: read -r file line cited; do
            [[ $cited == *://* || ${cited##*/} =~ ^($generated)$ ]] || check "$file:$line" "$cited"
        done
}

found=$(numbered_items && broken_links && missing_pages)
if [[ -n $found ]]; then
    echo "$found"
    echo "citations: FAILED, state the fact in place or link to a page in docs/"
    exit 1
fi
echo "citations: ok"
