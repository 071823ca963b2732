// Changes to Iceberg tables that Spark's SQL cannot make. The tests call these through Py4J.

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.iceberg.*;
import org.apache.iceberg.data.*;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.deletes.PositionDelete;
import org.apache.iceberg.encryption.EncryptedOutputFile;
import org.apache.iceberg.expressions.Literal;
import org.apache.iceberg.io.OutputFileFactory;
import org.apache.iceberg.types.Type;
import org.apache.iceberg.types.Types;

public class Changes {
    /**
     * Writes equality deletes for the keys of the rows for which `id % modulus < limit`, in the first or the current partition spec.
     * Like Flink, an upsert adds these rows again in the same commit. In format 2, it also deletes the first new row by position.
     */
    public static void deleteByKey(Table table, String keys, int modulus, int limit, boolean firstSpec, boolean upsert) throws Exception {
        PartitionSpec spec = firstSpec ? table.specs().get(0) : table.spec();
        Schema keySchema = table.schema().select(keys.split(","));
        int[] ids = Arrays.stream(keys.split(",")).mapToInt(name -> table.schema().findField(name).fieldId()).toArray();
        var writers = new GenericFileWriterFactory.Builder(table).equalityFieldIds(ids).equalityDeleteRowSchema(keySchema).build();
        RowDelta commit = table.newRowDelta();
        for (var partition : partitions(table, spec, modulus, limit).entrySet()) {
            PartitionKey key = spec.isUnpartitioned() ? null : partition.getKey();
            var deletes = writers.newEqualityDeleteWriter(file(table, spec, key), spec, key);
            try (deletes) {
                partition.getValue().forEach(row -> deletes.write(project(row, keySchema.asStruct())));
            }
            commit.addDeletes(deletes.toDeleteFile());
            if (!upsert) continue;
            var data = writers.newDataWriter(file(table, spec, key), spec, key);
            try (data) {
                partition.getValue().forEach(data::write);
            }
            commit.addRows(data.toDataFile());
            if (TableUtil.formatVersion(table) > 2 || partition.getValue().size() < 2) continue;
            var positions = writers.newPositionDeleteWriter(file(table, spec, key), spec, key);
            try (positions) {
                positions.write(PositionDelete.<Record>create().set(data.toDataFile().location(), 0));
            }
            commit.addDeletes(positions.toDeleteFile());
        }
        commit.commit();
    }

    /** Adds a column whose value in existing rows is `text`. `parent` is a struct or null. */
    public static void addWithDefault(Table table, String parent, String name, String typeName, String text) {
        Type type = Types.fromPrimitiveString(typeName);
        Literal<?> value = switch (type.typeId()) {
            case BOOLEAN -> Literal.of(Boolean.parseBoolean(text));
            case INTEGER, LONG -> Literal.of(Long.parseLong(text));
            case FLOAT, DOUBLE -> Literal.of(Double.parseDouble(text));
            case DECIMAL -> Literal.of(new java.math.BigDecimal(text));
            case BINARY -> Literal.of(java.nio.ByteBuffer.wrap(java.util.HexFormat.of().parseHex(text)));
            default -> Literal.of(text);
        };
        table.updateSchema().addColumn(parent, name, type, null, value.to(type)).commit();
    }

    /** Changes the default for new rows, which must not affect existing ones. */
    public static void setWriteDefault(Table table, String name, String text) {
        table.updateSchema().updateColumnDefault(name, Literal.of(text)).commit();
    }

    public static void addColumn(Table table, String name, String typeName) {
        table.updateSchema().addColumn(name, Types.fromTypeName(typeName)).commit();
    }

    private static Map<PartitionKey, List<Record>> partitions(Table table, PartitionSpec spec, int modulus, int limit) throws Exception {
        Map<PartitionKey, List<Record>> partitions = new HashMap<>();
        try (var rows = IcebergGenerics.read(table).build()) {
            for (Record row : rows) {
                if ((Long) row.getField("id") % modulus >= limit) continue;
                PartitionKey key = new PartitionKey(spec, table.schema());
                key.partition(new InternalRecordWrapper(table.schema().asStruct()).wrap(row));
                partitions.computeIfAbsent(key, unused -> new ArrayList<>()).add(row);
            }
        }
        return partitions;
    }

    private static Record project(Record row, Types.StructType type) {
        Record result = GenericRecord.create(type);
        for (var field : type.fields()) {
            Object value = row.getField(field.name());
            result.setField(field.name(), value instanceof Record child ? project(child, field.type().asStructType()) : value);
        }
        return result;
    }

    private static EncryptedOutputFile file(Table table, PartitionSpec spec, PartitionKey key) {
        OutputFileFactory files = OutputFileFactory.builderFor(table, 0, 0).build();
        return key == null ? files.newOutputFile() : files.newOutputFile(spec, key);
    }
}
