# Everything here sets itself up: it needs make, and a Python >= 3.15 that can create virtual environments.
#   make demo    watch three sentinels fail over a killed master
#   make test    lint, types, import contracts, then all tests but the long ones
#   make long    the long tests: searches, whole scenarios, and older servers (.ci/run runs both)
#   make quick   the quick tests only, without real servers
#   make servers the tests that depend on the server's behaviour, on another version (SERVER=/path/to/redis-server)
#   make check   lint, types and import contracts only
#   make bench   compare with the stock sentinels: minutes, figures only (ARGS='--quick --json out.json')
#   make figures measure everything in docs/performance.md, and write its tables: as root, on idle cores
#   make soak    simulate random deployments in search of bugs (SECONDS=3600, JOBS=2, SEEDS=1..500, ARGS=--full)
#   make scopes  delay or lose every message and save of a failover, in pairs (ARGS='--most 3 --steps 12 machine')
#   make search  random faults on real servers, in search of lost writes: as root (ARGS='--minutes 60 --jobs 4')
#   make lab     list the long scenarios with real servers, or run one (ARGS='swap --seed 7')
#   make cluster the same as make lab ARGS='cluster ...': the Helm chart in a real Kubernetes
#   make tool    list the other tools, such as the fuzzer, or run one (ARGS='fuzz --inputs 1000000')
#   make lowest  the quick tests with the lowest versions that pyproject.toml allows
#   make lock    write the lock files anew after a change of pyproject.toml (ARGS=--upgrade: with the newest versions)
#   make clean   remove .venv and caches
# Choose another Python with `make PYTHON=python3.15 ...`, another place with `make VENV=/somewhere ...`.

PYTHON ?= python3
VENV ?= .venv
JOBS ?= 2
# Most of the time the tests wait for real servers, so more processes than cores keep the cores busy.
# `make test` mostly computes, and each process needs seconds to collect the tests.
TEST_JOBS ?= $(if $(filter test,$@),4,6)
# The tests start a thousand Python processes. Without cached bytecode, each compiles the package again.
unexport PYTHONDONTWRITEBYTECODE
BIN := $(VENV)/bin
PIP := $(BIN)/python -m pip --disable-pip-version-check --quiet
SHELL := /bin/sh

.PHONY: help demo test long quick servers check bench figures soak scopes search lab cluster tool lowest lock clean
.DEFAULT_GOAL := help

help:
	@sed -n 's/^#   //p' Makefile

demo: $(VENV)/.demo-ready
	@$(BIN)/trio-sentinel demo $(ARGS)

test: check
	$(BIN)/python -m pytest -n $(TEST_JOBS) --maxschedchunk 2 -m 'not long' $(ARGS)

# Some of these tests need over a minute of CPU and share the cores, so the limit that ends a hanging test is higher.
long: $(VENV)/.dev-ready
	$(BIN)/python -m pytest -n $(TEST_JOBS) --maxschedchunk 2 --timeout 900 -m long $(ARGS)

quick: $(VENV)/.dev-ready
	$(BIN)/python -m pytest -n $(JOBS) -m 'not real and not slow and not long' --hypothesis-profile quick $(ARGS)

servers: $(VENV)/.dev-ready
	TEST_SERVER='$(SERVER)' $(BIN)/python -m pytest -n $(TEST_JOBS) --maxschedchunk 2 -m any_server tests/real $(ARGS)

check: $(VENV)/.dev-ready
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/lint-imports

SECONDS ?= 600
# Half of the seeds run the defaults of init, unless ARGS chooses other deployments.
HALF = $(if $(filter --full --profile%,$(ARGS)),,--half-defaults)
soak: $(VENV)/.dev-ready
	@$(BIN)/trio-sentinel simulate --coverage $(HALF) --jobs $(JOBS) $(if $(SEEDS),--seeds $(SEEDS),--seconds $(SECONDS)) $(ARGS)

bench: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.tools.bench $(ARGS)

figures: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.tools.figures $(ARGS)

scopes: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.sim.scopes --jobs $(JOBS) $(ARGS)

search: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.lab search $(ARGS)

lab: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.lab $(ARGS)

cluster: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.lab cluster $(ARGS)

tool: $(VENV)/.dev-ready
	@$(BIN)/python -m tests.tools$(if $(ARGS),.$(ARGS))

# Exact versions with their hashes, from the lock files; pyproject.toml has the ranges for users. The stamps make a second
# run quick; a changed pyproject.toml or lock file installs again.
INSTALL = $(PIP) install --require-hashes --requirement $(1) && $(PIP) install --no-deps --no-build-isolation --editable .

$(VENV)/.demo-ready: pyproject.toml requirements-demo.lock | $(BIN)/python
	@echo "Installing trio-sentinel and what its demo needs into $(VENV) ..."
	@$(call INSTALL,requirements-demo.lock)
	@touch $@

$(VENV)/.dev-ready: pyproject.toml requirements-dev.lock | $(BIN)/python
	@echo "Installing trio-sentinel and what its tests need into $(VENV) ..."
	@$(call INSTALL,requirements-dev.lock)
	@touch $(VENV)/.demo-ready $@

# requirements.lock is for servers: what a plain installation needs; requirements-web.lock has the HTTP port as well; `init`
# gives the one in trio_sentinel/provision to its hosts. All agree on each version.
UV_COMPILE = $(VENV)/uv/bin/uv pip compile --quiet --universal --python-version 3.15 --generate-hashes --no-emit-index-url \
  --custom-compile-command 'make lock' pyproject.toml
lock: | $(BIN)/python
	@$(PYTHON) -m venv $(VENV)/uv && $(VENV)/uv/bin/python -m pip --disable-pip-version-check --quiet install uv
	@$(UV_COMPILE) --group build --extra dev $(ARGS) --output-file requirements-dev.lock >/dev/null
	@$(UV_COMPILE) --group build --extra demo --constraint requirements-dev.lock --output-file requirements-demo.lock >/dev/null
	@$(UV_COMPILE) --extra web --constraint requirements-dev.lock --output-file requirements-web.lock >/dev/null
	@$(UV_COMPILE) --extra web --extra notify --constraint requirements-dev.lock \
	  --output-file trio_sentinel/provision/requirements.lock >/dev/null
	@$(UV_COMPILE) --constraint requirements-dev.lock --output-file requirements.lock >/dev/null

lowest:
	@$(PYTHON) -m tests.tools.lowest --python $(PYTHON) --jobs $(JOBS) $(ARGS)

# No half-made environment may look like a whole one: it is removed when a step fails.
$(BIN)/python:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 15))' || { \
	  echo "trio-sentinel needs Python 3.15 or later; '$(PYTHON)' is not (try: make PYTHON=python3.15)" >&2; exit 1; }
	@$(PYTHON) -c 'import venv, ensurepip' 2>/dev/null || { \
	  echo "'$(PYTHON)' cannot create virtual environments; install its modules venv and ensurepip first" >&2; \
	  exit 1; }
	@$(PYTHON) -m venv $(VENV) || { rm -rf $(VENV); exit 1; }

clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis .mutants build dist
	find . -name __pycache__ -type d -not -path './.git/*' -prune -exec rm -rf {} +
