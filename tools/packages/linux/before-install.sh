#!/bin/sh
set -e
# Create the user before the files that it owns are installed. Its group survives a purge if it has
# other members.
getent group cairn >/dev/null || groupadd --system cairn
getent passwd cairn >/dev/null ||
	useradd --system --gid cairn --home-dir /var/lib/cairn --no-create-home --shell /usr/sbin/nologin cairn
