# shellcheck shell=sh disable=SC2034,SC2154
# Replaces the functions of backup.sh for the content of files: dumps and binary logs are encrypted
# with rclone's crypt before they reach the storage. Descriptions and names stay readable.
: "${ENCRYPTION_KEY:?}" "${KEY_SECRET:?}" "${RCLONE_FOLDER:?}"
export RCLONE_CRYPT_REMOTE="$FOLDER" RCLONE_CRYPT_FILENAME_ENCRYPTION=off RCLONE_CRYPT_SUFFIX=none RCLONE_CRYPT_PASSWORD
description_format=4 suffix=.rclone

# The first private key or passphrase, as the plugin reads it.
passphrase=$(printf '%s\n' "${ENCRYPTION_KEY#"$(printf '\357\273\277')"}" |
  sed -e 's/^[[:space:]]*//' -e 's/[[:space:]]*$//' | grep -a -v -m 1 -e '^#' -e '^$' -e '^age1')
[ "${#passphrase}" -ge 20 ] || fail "$KEY_SECRET has neither a private key nor a passphrase of 20 characters or more"
{ RCLONE_CRYPT_PASSWORD=$(printf '%s\n' "$passphrase" | rclone_with_input obscure -) &&
  key_id=$(rclone backend encode :crypt,filename_encryption=standard: key); } || fail "rclone cannot use $KEY_SECRET"

write_content() {
  rclone_with_input rcat --inplace ":crypt:$1"
}

read_content() (
  [ -s "$1" ] || RCLONE_CRYPT_REMOTE=${remote:-$FOLDER}
  rclone cat ":crypt:$1"
)

print_encryption() {
  printf '\n  "%s": "%s",' encryption rclone keySecret "$KEY_SECRET" keyId "$key_id"
}
