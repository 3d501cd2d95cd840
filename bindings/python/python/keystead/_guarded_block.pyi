# bindings/generate writes this file from the annotations in _guarded_block.py.

