#!/bin/bash
# Publishes the artifacts that "make packages" has built for the tag VERSION. Run it as "make publish".
#
# IMAGE is the image's repository, as HOST/PATH. Without it, the image is only a file of the release.
# Without REGISTRY_USER and REGISTRY_PASSWORD, skopeo uses its saved credentials.
set -euo pipefail
cd "$(dirname "$0")/../../dist"

fail() {
	echo "error: $1" >&2
	exit 1
}

[[ $(git describe --tags --always --dirty --match "$VERSION") == "$VERSION" ]] ||
	fail "the checkout differs from the tag $VERSION; check it out and run \"make packages\""

number=${VERSION#v}
image=cairn_${number}_image.tar
notes=$(awk -v number="$number" '$1 == "##" { found = $2 == number; next } found' ../CHANGELOG.md)
[[ $notes ]] || fail "CHANGELOG.md has no section for $number"
grep -qF "  $image" SHA256SUMS || fail "dist does not hold $VERSION; run \"make packages\""
if command -v shasum >/dev/null; then # macOS may lack sha256sum
	shasum -a 256 --check --quiet SHA256SUMS
else
	sha256sum --check --quiet SHA256SUMS
fi

# dist can also hold the files of earlier builds.
files=(SHA256SUMS)
while read -r _ name; do
	files+=("$name")
done <SHA256SUMS

# The image goes first, because a push can be repeated after a failure without leaving a duplicate.
if [[ ${IMAGE:-} ]]; then
	if [[ ${REGISTRY_USER:-} ]]; then
		skopeo login --username "$REGISTRY_USER" --password-stdin "${IMAGE%%/*}" <<<"$REGISTRY_PASSWORD"
	fi
	skopeo copy --all "oci-archive:$image" "docker://$IMAGE:$number"
fi
flags=(--draft --verify-tag)
[[ $number != *-* ]] || flags+=(--prerelease)
gh release create "$VERSION" "${flags[@]}" --title "Cairn $number" --notes-file - "${files[@]}" <<<"$notes"
