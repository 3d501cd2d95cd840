# bindings/generate writes this file from the annotations in _kv.py.

