# shellcheck shell=sh disable=SC2154
# A shell that serves one request after the other, until its input ends. Set by the caller: shell_key, which begins each request and the
# last line of its output and of its errors.

report_end() { # report_end EXIT_CODE
  printf '%s %s\n' "$shell_key" "$1"
  printf '%s\n' "$shell_key" >&2
}

load_script() {
  loaded_script=''
  while IFS= read -r shell_line && [ "$shell_line" != --go ]; do
    loaded_script="$loaded_script$shell_line
"
  done
}

# `read` takes no byte beyond its line, so the next request may follow at once.
pass_input() {
  while IFS= read -r shell_line; do
    case $shell_line in
      "$shell_key close") return ;;
      "$shell_key stream") exec cat ;;
    esac
    printf '%s\n' "$shell_line"
  done
}

# Any other line is input that a program has left unread.
serve_requests() {
  while IFS= read -r shell_line; do
    case $shell_line in
      "$shell_key script") sh -s; report_end $? ;;
      "$shell_key session") load_script; pass_input | { (eval "$loaded_script"); report_end $?; } ;;
      "$shell_key last") load_script; eval "$loaded_script"; exit ;;
    esac
  done
}
