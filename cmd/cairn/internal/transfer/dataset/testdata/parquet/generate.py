"""Writes the Parquet files of the tests to the current directory.

The committed files were written with pyarrow 25.0.0 and DuckDB 1.5.1.
"""
import datetime as dt
from decimal import Decimal

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq


def write(name, columns, **options):
    pq.write_table(pa.table(columns), name + ".parquet", store_schema=False, write_statistics=False, **options)


write("pyarrow", {
    "u32": pa.array([2**32 - 1, 0, None], pa.uint32()),
    "u64": pa.array([2**64 - 1, 0, None], pa.uint64()),
    "f16": pa.array([-1.5, 2**-24, float("inf")]).cast(pa.float16()),
    "f32": pa.array([0.1, 1e30, float("nan")], pa.float32()),
    "price": pa.array([Decimal("19.90"), Decimal("-0.05"), None], pa.decimal128(9, 2)),
    "wide": pa.array([Decimal("-12345678901234567890123.456"), Decimal(-1), None], pa.decimal128(38, 3)),
    "time": pa.array([1, 86399999, None], pa.time32("ms")),
    "utc": pa.array([-1, 1700000000 * 10**9, None], pa.timestamp("ns", "UTC")),
    "bytes": [b"abc", b"\xff\0", b""],
    "lists": [[[1, None], [], None, [2]], [], None],
    "struct": [{"a": 'é"', "b": [{"c": b"\xff", "d": True}, None]}, {"a": None, "b": None}, None],
    "map": pa.array([[(1, ["x"]), (2, None)], [], None], pa.map_(pa.int8(), pa.list_(pa.string()))),
}, compression="none")
write("int96", {"at": [dt.datetime(1500, 1, 2, 3, 4, 5, 6)]}, use_deprecated_int96_timestamps=True)
write("empty", {"id": pa.array([], pa.int64())})
write("long", {"text": ["a", "x" * (16 << 20 | 1)]}, compression="brotli", use_dictionary=False)

rows = range(300)
integers = [None if i % 7 == 0 else i**7 * (1 if i % 2 else -1) for i in rows]
strings = [None if n is None else str(n) for n in integers]
columns = {  # by codec
    "none": (integers, "DELTA_BINARY_PACKED"),
    "zstd": (integers, "BYTE_STREAM_SPLIT"),
    "gzip": (strings, "DELTA_LENGTH_BYTE_ARRAY"),
    "brotli": (strings, "DELTA_BYTE_ARRAY"),
    "lz4": ([i % 3 == 0 for i in rows], "RLE"),
    "snappy": ([[str(i % 5)] * (i % 3) for i in rows], None),
}
write("encodings", {name: values for name, (values, _) in columns.items()},
      compression={name: name for name in columns} | {"snappy.list.element": "snappy"},
      column_encoding={name: e for name, (_, e) in columns.items() if e}, use_dictionary=["snappy.list.element"],
      data_page_version="2.0", write_page_checksum=True, row_group_size=200, data_page_size=1, write_batch_size=170)

duckdb.sql("""COPY (SELECT
    '00112233-4455-6677-8899-aabbccddeeff'::UUID AS uuid, 'b'::ENUM('a', 'b') AS enum, -128::INT2 AS i16,
    '{ "a": [1, 2] }'::JSON AS json, '"text"'::JSON AS scalar, ['null'::JSON, '"s"'::JSON] AS inner,
    DATE '1969-12-31' AS date, DATE 'infinity' AS never, TIMESTAMP '2024-02-29 12:00:00.5' AS local,
    INTERVAL '14 months 3 days 1.5 seconds' AS interval, 2::DOUBLE AS double, [1.5::DECIMAL(18, 3)] AS wide,
    MAP {[1]: 'a'} AS pairs
) TO 'duckdb.parquet'""")

times = [dt.datetime(2030, 1, 1, 0, 0, 20, 1000 * ms) for ms in (0, 500, 520)]
utc = pa.timestamp("ms", "UTC")
write("times", {
    "utc": pa.array(times, utc),
    "local": times,
    "struct": pa.array([{"at": t} for t in times], pa.struct([("at", utc)])),
    "list": pa.array([[t] for t in times], pa.list_(utc)),
})
