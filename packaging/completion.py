# SPDX-License-Identifier: Apache-2.0
"""Prints the completion of `avocado` for a shell, made from what the program's --help says.

usage: completion.py bash|zsh|fish PROGRAM [EMULATOR]
"""

import re
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Command:
    name: str  # Empty for the program itself.
    words: dict[str, str]  # Commands or subcommands, with their descriptions.
    options: dict[str, str]
    valued: list[str]  # The options that take a value.


def describe(program: Path, name: str) -> Command:
    text = subprocess.check_output([*sys.argv[3:], program, *name.split(), "--help"], text=True)
    text = re.sub(r"\n {4,}", "\t", text)  # Joins wrapped lines.
    options = re.findall(r"^  (--[\w-]+)( \S+)?\s+(.*)", text, re.M)
    if name:
        synopsis = text.splitlines()[0].removeprefix(f"usage: avocado {name}")
        words = [(word, "") for word in re.findall(r"(?:^|\s\|)\s\[?([a-z][a-z-]+)", synopsis)]
    else:
        words = re.findall(r"^  ([a-z][\w-]*)\s+(.*)", text, re.M)
    return Command(name, {word: brief(said) for word, said in words},
                   {option: brief(said) for option, _, said in options},
                   [option for option, value, _ in options if value])


def brief(text: str) -> str:
    return re.split(r"[.;:](?: |$)| \(", " ".join(text.split()))[0]


def bash(commands: list[Command]) -> str:
    cases = "\n".join(f"    '{c.name}') words='{' '.join(c.words)}' options='{' '.join(c.options)}' "
                      f"valued='{' '.join(c.valued)}' ;;" for c in commands)
    return f"""_avocado() {{
    local i=1 command= words= options= valued=
    while ((i < COMP_CWORD)) && [[ -z $command ]]; do
        case ${{COMP_WORDS[i++]}} in
        {'|'.join(commands[0].valued)}) [[ ${{COMP_WORDS[i++]}} != = ]] || ((i++)) ;;
        -*) ;;
        *) command=${{COMP_WORDS[i-1]}} ;;
        esac
    done
    case $command in
{cases}
    esac
    [[ " $words " != *" $3 "* ]] || words=
    [[ $2 != -* ]] || words=$options
    [[ " $valued = " != *" $3 "* ]] || words=
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2")
}}
complete -o default -F _avocado avocado"""


def zsh(commands: list[Command]) -> str:
    def options(c: Command) -> str:
        return shlex.join(option + "[" + re.sub(r"([\[\]:])", r"\\\1", said) + "]" +
                          (":value:_files" if option in c.valued else "") for option, said in c.options.items())

    cases = "\n".join(f"    {c.name}) _arguments {options(c)} " +
                      (f"'1:action:({' '.join(c.words)})' " if c.words else "") + "'*:file:_files' ;;"
                      for c in commands[1:])
    return f"""#compdef avocado
local curcontext=$curcontext state state_descr line
local -A opt_args
local -a names=({shlex.join(f'{name}:{said}' for name, said in commands[0].words.items())})
_arguments -C {options(commands[0])} '(-)1: :->command' '(-)*:: :->rest' && return
if [[ $state = command ]]; then
    _describe command names
else
    case $words[1] in
{cases}
    esac
fi"""


def fish(commands: list[Command]) -> str:
    valued = " ".join(option[2:] + "=" for option in commands[0].valued)
    lines = [f"""function __avocado_command_is --argument-names name
    argparse --ignore-unknown {valued} -- (commandline -opc) 2>/dev/null; or return
    set -l words (string match --invert -- '-*' $argv)
    test "$words[2]" = "$name"
end"""]
    for c in commands:
        start = f"complete -c avocado -n '__avocado_command_is {c.name}'"
        lines += [f"{start}{' -f' if c.name in ('', 'help') else ''} -a {word} -d {shlex.quote(said)}"
                  for word, said in c.words.items()]
        lines += [f"{start} -l {option[2:]}{' -r' if option in c.valued else ''} -d {shlex.quote(said)}"
                  for option, said in c.options.items()]
    return "\n".join(lines)


def main() -> None:
    shell, program = sys.argv[1], Path(sys.argv[2]).resolve()
    top = describe(program, "")
    commands = [top] + [describe(program, name) for name in top.words]
    commands.append(Command("help", dict(top.words), top.options, top.valued))
    top.words["help"] = "Shows the operands and options of a command"
    print({"bash": bash, "zsh": zsh, "fish": fish}[shell](commands))


if __name__ == "__main__":
    main()
