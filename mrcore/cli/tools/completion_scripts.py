"""Generates the scripts of ``mrcore completion`` from a list of commands."""

from __future__ import annotations

from mrcore.cli.tools.command_tree import FILE, FOLDER, JOB

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cli.tools.command_tree import Command, Flag, Value


def script(shell: str, commands: Sequence[Command]) -> str:
    """Returns the script for a shell, one of :data:`mrcore.cli.tools.completion.SHELLS`."""
    return {"bash": _bash, "zsh": _zsh, "fish": _fish}[shell](commands)


# ---- bash --------------------------------------------------------------------------------

_BASH = """\
# Completion of mrcore in bash: eval "$(mrcore completion bash)"
_mrcore_jobs() {
    local root=${XDG_STATE_HOME:-$HOME/.local/state}/mrcore/jobs
    printf '%%s\\n' last; (cd "$root" 2>/dev/null && compgen -G '[0-9]*')
}
_mrcore() {
    local cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD-1]} command= place=0 word i want=
    if [[ $cur == = ]]; then cur=; elif [[ $prev == = ]]; then prev=${COMP_WORDS[COMP_CWORD-2]}; fi
    COMPREPLY=()
    for ((i = 1; i < COMP_CWORD; i++)); do
        word=${COMP_WORDS[i]}
        if [[ $word == -- ]]; then compopt -o default; return; fi
        case "$command/$word" in
%(paths)s
            *) [[ $word == -* || ${COMP_WORDS[i-1]} == -* ]] || ((place++)) ;;
        esac
    done
    case "$command/$prev" in
%(values)s
    esac
    if [[ -z $want && $cur == -* ]]; then
        case $command in
%(flags)s
        esac
    elif [[ -z $want ]]; then
        case "$command/$place" in
%(places)s
        esac
    fi
    case $want in
        files) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -f -- "$cur") ;;
        folders) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -d -- "$cur") ;;
        jobs) mapfile -t COMPREPLY < <(compgen -W '$(_mrcore_jobs)' -- "$cur") ;;
        "words "*) mapfile -t COMPREPLY < <(compgen -W "${want#words }" -- "$cur") ;;
    esac
    if [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *: ]]; then compopt -o nospace; fi
}
complete -F _mrcore mrcore
"""


def _bash(commands: Sequence[Command]) -> str:
    """Returns the bash script, with ``case`` branches for subcommands, option values, flags and positionals."""
    paths = list[str]()
    values = list[str]()
    flags = list[str]()
    positionals = list[str]()
    for command in commands:
        name = " ".join(command.path)
        if command.path:
            paths.append(f'            "{" ".join(command.path[:-1])}/{command.path[-1]}") command="{name}" ;;')
        for flag in command.flags:
            if flag.value is not None and not flag.is_optional:
                cases = "|".join(f'"{name}/{flag_name}"' for flag_name in flag.names)
                values.append(f"        {cases}) want={_bash_want(flag.value)} ;;")
        flags.append(f'            "{name}") want="words {" ".join(n for f in command.flags for n in f.names)}" ;;')
        for index, positional in enumerate(command.places):
            # The last entry also covers any further arguments.
            number = index if index + 1 < len(command.places) else "*"
            positionals.append(f'            "{name}/"{number}) want={_bash_want(positional)} ;;')
    parts = {"paths": paths, "values": values, "flags": flags, "places": positionals}
    return _BASH % {part: "\n".join(lines) for part, lines in parts.items()}


def _bash_want(value: Value) -> str:
    """Returns the value for the bash script's ``want`` variable, which selects the kind of completion."""
    kinds = {FILE: "files", FOLDER: "folders", JOB: "jobs"}
    return kinds.get(value.kind) or (f'"words {" ".join(value.words)}"' if value.words else "nothing")


# ---- zsh ---------------------------------------------------------------------------------

_ZSH = """\
#compdef mrcore
# Completion of mrcore in zsh: eval "$(mrcore completion zsh)", or as a file _mrcore in a folder of $fpath
_mrcore_jobs() {
    local -a ids
    ids=(last ${XDG_STATE_HOME:-$HOME/.local/state}/mrcore/jobs/<->-*(N/:t))
    compadd -a ids
}
%(functions)s
compdef _mrcore mrcore
if [[ ${funcstack[1]} == _mrcore ]]; then _mrcore "$@"; fi
"""


def _zsh(commands: Sequence[Command]) -> str:
    return _ZSH % {"functions": "\n".join(_zsh_function(command, commands) for command in commands)}


def _zsh_function(command: Command, commands: Sequence[Command]) -> str:
    """Returns the zsh function that completes a command, or dispatches to the functions of its subcommands."""
    children = [child for child in commands if child.path[:-1] == command.path and child.path]
    specs = [spec for flag in command.flags for spec in _zsh_flags(flag)]
    if not children:
        last = len(command.places) - 1
        specs += [
            f"{'*' if i == last else i + 1}:{_zsh_value(positional)}" for i, positional in enumerate(command.places)
        ]
        return f"{_zsh_name(command)}() {{\n    _arguments -s \\\n{_zsh_lines(specs)}\n}}"
    specs += ["1: :->which", "*:: :->rest"]
    descriptions = "\n".join(f"                {_quoted(f'{child.path[-1]}:{child.about}')}" for child in children)
    cases = "\n".join(f"                {child.path[-1]}) {_zsh_name(child)} ;;" for child in children)
    return (
        f"{_zsh_name(command)}() {{\n    local line state\n    _arguments -C -s \\\n{_zsh_lines(specs)}\n"
        f"    case $state in\n        which)\n            local -a known=(\n{descriptions}\n            )\n"
        f"            _describe command known ;;\n        rest)\n            case $line[1] in\n{cases}\n"
        "            esac ;;\n    esac\n}"
    )


def _zsh_name(command: Command) -> str:
    return "_".join(("_mrcore", *command.path))


def _zsh_lines(specs: Sequence[str]) -> str:
    return " \\\n".join(f"        {_quoted(spec)}" for spec in specs)


def _zsh_flags(flag: Flag) -> list[str]:
    """Returns a zsh ``_arguments`` specification for each spelling of an option."""
    description = flag.about.replace("\\", "\\\\").replace("[", "\\[").replace("]", "\\]")
    value = "" if flag.value is None else f"{'::' if flag.is_optional else ':'}{_zsh_value(flag.value)}"
    exclusion_list = f"({' '.join(flag.names)})" if len(flag.names) > 1 else ""
    return [
        f"{exclusion_list}{name}{'=' if value and name[:2] == '--' else ''}[{description}]{value}"
        for name in flag.names
    ]


def _zsh_value(value: Value) -> str:
    """Returns the message and the action of a zsh specification."""
    kinds = {FILE: "file:_files", FOLDER: "folder:_files -/", JOB: "job:_mrcore_jobs"}
    words = " ".join(word.replace(":", "\\:") for word in value.words)
    return kinds.get(value.kind) or (f"value:({words})" if words else "value: ")


def _quoted(text: str) -> str:
    return "'" + text.replace("'", "'\\''") + "'"


# ---- fish --------------------------------------------------------------------------------

_FISH = """\
# Completion of mrcore in fish: mrcore completion fish > ~/.config/fish/completions/mrcore.fish
function __mrcore_jobs
    set -l root $HOME/.local/state
    set -q XDG_STATE_HOME; and set root $XDG_STATE_HOME
    echo last
    for one in $root/mrcore/jobs/*
        string match -r '[0-9]+-[0-9]+-[0-9a-f]+$' -- $one
    end
end
function __mrcore_at
    # whether the words typed so far start with the given command and, if one is given, subcommand
    set -l words (string match -v -- '-*' (commandline -opc)[2..])
    test "$words[1]" = "$argv[1]"; and test (count $argv) = 1 -o "$words[2]" = "$argv[2]"
end
complete -c mrcore -f
%s
"""


def _fish(commands: Sequence[Command]) -> str:
    """Returns the fish script, with one ``complete`` line per subcommand, option and positional argument."""
    lines = list[str]()
    for command in commands:
        children = [child for child in commands if child.path and child.path[:-1] == command.path]
        condition = _fish_condition(command, children)
        lines += [f"{condition} -a {child.path[-1]} -d {_fish_quoted(child.about)}" for child in children]
        lines += [f"{condition}{_fish_flag(flag)}" for flag in command.flags]
        if not children:
            lines += [f"{condition}{_fish_value(positional, here=True)}" for positional in command.places]
    return _FISH % "\n".join(lines)


def _fish_condition(command: Command, children: Sequence[Command]) -> str:
    """Returns the start of a fish ``complete`` line that applies to ``command`` but not to its subcommands."""
    if not command.path:
        return "complete -c mrcore -n __fish_use_subcommand"
    test = f"__mrcore_at {' '.join(command.path)}"
    names = " ".join(child.path[-1] for child in children)
    return f"complete -c mrcore -n '{test}{f'; and not __fish_seen_subcommand_from {names}' if children else ''}'"


def _fish_flag(flag: Flag) -> str:
    """Returns the arguments of fish's ``complete`` that describe one option."""
    names = "".join(f" -l {n[2:]}" if n.startswith("--") else f" -s {n[1:]}" for n in flag.names)
    value = "" if flag.value is None or flag.is_optional else f" -r{_fish_value(flag.value)}"
    return f"{names}{value} -d {_fish_quoted(flag.about)}"


def _fish_value(value: Value, *, here: bool = False) -> str:
    """Returns the arguments of fish's ``complete`` that describe a value.

    ``here`` marks a positional argument, for which file completion is already off.
    """
    if value.kind == FILE:
        return " -F"
    if value.kind == FOLDER:
        return " -f -a '(__fish_complete_directories)'"
    if value.kind == JOB:
        return " -f -a '(__mrcore_jobs)'"
    no_files = "" if here else " -f"
    return no_files + (f" -a {_fish_quoted(' '.join(value.words))}" if value.words else "")


def _fish_quoted(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"
