#!/bin/sh
# explore.sh SECONDS runs the randomized tests with new seeds until the time is up or one fails.
# A test counts as randomized if its file uses package seeds or rapid.
set -eu
cd "$(dirname "$0")/../.."
end=$(($(date +%s) + $1))
files=$(grep -rlE --include='*_test.go' 'seeds\.Next\(|rapid\.Check\(' engine replication cluster server cmd)
packages=$(for file in $files; do echo "./$(dirname "$file")"; done | sort -u)
tests=$(cat $files | sed -n 's/^func \(Test[A-Za-z0-9_]*\)(t .*/\1/p' | sort -u | paste -sd '|' -)
rounds=0
while [ "$(date +%s)" -lt "$end" ]; do
	CAIRN_SEED=$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')
	export CAIRN_SEED
	echo "== CAIRN_SEED=$CAIRN_SEED"
	"${GO:-go}" test -tags soak -count=1 -timeout 1h -run "^($tests)\$" $packages
	rounds=$((rounds + 1))
done
echo "$rounds rounds passed"
