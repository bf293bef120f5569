"""The records of `serve` in a real directory, without a supervisor."""

from __future__ import annotations

from trio_sentinel.model.records.title import Title
from trio_sentinel.serve import control, control_files
from trio_sentinel.serve.aof_tail import read_tail
from trio_sentinel.serve.control import Exit
from trio_sentinel.serve.server_conf import ServerConf


def note_start(conf: ServerConf, now_s: int = 7) -> Title:
    control_files.inspect(conf)
    before, tail = control_files.read(conf), read_tail(conf)
    end = None if tail is None else tail.end
    after, notes = control.starting(before, control_files.look(conf), end, flushes=conf.flushes, now_s=now_s)
    control_files.save(conf, before, after)
    return notes


def note_stop(conf: ServerConf, **how: bool) -> None:
    control_files.note_exit(conf, Exit(**how))


def was_stop_noted(conf: ServerConf) -> bool:
    return control_files.read(conf).saw_exit


def was_stop_clean(conf: ServerConf) -> bool:
    return control.is_clean(control_files.read(conf), control_files.look(conf))


def was_stop_in_sync(conf: ServerConf) -> bool:
    return control.was_in_sync(control_files.read(conf), control_files.look(conf))


def was_stop_as_master(conf: ServerConf) -> bool:
    return control.was_master(control_files.read(conf), control_files.look(conf))
